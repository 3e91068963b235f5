package store

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// checksum applies a Checksum. The hash is of the state before it.
func (m *Machine) checksum(c *statepb.Checksum) Result {
	before := m.checked
	m.touchMeta() // commands before this one may have changed it
	m.checked = checkpoint{index: m.applied, hash: m.Hash()}
	r := Result{Last: m.checked.hash}
	if c.Index != 0 && c.Index == before.index && c.Hash != before.hash && m.doubted == nil {
		r.Code = Diverged
		r.Detail = fmt.Sprintf("state at entry %d hashed to %016x here, to %016x at the leader", c.Index, before.hash, c.Hash)
	}
	return r
}

// checkpoint remembers the hash at the last Checksum.
type checkpoint struct{ index, hash uint64 }

// Checksum returns the index of the last Checksum applied since the start and
// the hash of the state there; 0, 0 if there was none.
func (m *Machine) Checksum() (index, hash uint64) { return m.checked.index, m.checked.hash }
