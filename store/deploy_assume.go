package store

import (
	"fmt"
	"math"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// Assume applies a Deploy or a Define outside the log, also if the cluster is suspended. Afterwards
// the machine has the stores and durables that the cluster will have when it adopts that definition.
// Call it only on a machine of [LoadOutline], which then takes the memory of the whole state.
func (m *Machine) Assume(definition []byte) error {
	if err := m.loadRest(); err != nil {
		return err
	}
	suspended := m.suspended
	m.suspended = false
	m.effort = effort{steps: math.MaxInt / 2} // no Advance follows
	m.extended = m.extended || extends(definition)
	c, _ := decodeProto(definition)
	define, _ := c.(*statepb.Define)
	if set, err := decodeRules(define.GetRules()); err == nil {
		m.level = max(m.level, LevelOfRules(set)) // the cluster is raised before it adopts such rules
	}
	out, err := m.apply(definition, m.applied, 0)
	if len(m.scratch.limited) > 0 || m.scratch.err != nil {
		err = m.limit(err)
	}
	m.suspended = suspended
	if err == nil && out.Code != OK && out.Code != NameTaken {
		err = fmt.Errorf("store: the state does not take the definition: %v: %s", out.Code, out.Detail)
	}
	return err
}
