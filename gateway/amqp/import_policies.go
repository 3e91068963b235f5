package amqp

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// The kinds of a [Definition] that concern a whole virtual host. They come before the others.
const (
	KindPolicy         = "policy" // Key is its pattern, Type its apply-to, and Arguments its definition
	KindOperatorPolicy = "operator policy"
	KindQueueType      = "default queue type" // Name is the type
)

// Governs reports whether the definition is a policy, an operator policy or the default queue type.
func (d *Definition) Governs() bool {
	return d.Kind == KindPolicy || d.Kind == KindOperatorPolicy || d.Kind == KindQueueType
}

func (d *Definition) asPolicy() (topology.Policy, error) {
	fits := true
	p := topology.Policy{Name: d.Name, Operator: d.Kind == KindOperatorPolicy, Pattern: d.Key, ApplyTo: d.Type, Priority: d.Priority}
	p.Definition = encoded(d.Arguments, &fits).Table()
	if !fits || !p.Definition.Valid() {
		return p, fmt.Errorf("its definition may have keys of %d bytes, and %d levels", wire.MaxShort, wire.MaxDepth)
	}
	err := p.Prepare()
	return p, err
}

// FilePolicies works out what the policies of a file set. The queues and exchanges of the file so have their values from the start,
// also in a realm whose level has no policies.
type FilePolicies struct{ set topology.PolicySet }

// Add adds a policy. unsupported names a key or a value that Perdure lacks.
func (f *FilePolicies) Add(d Definition) (unsupported string, _ error) {
	p, err := d.asPolicy()
	if err != nil {
		return "", err
	}
	if f.set.Find(p.Name, p.Operator) != nil {
		return "", errors.New("the file has it twice; rename or remove one")
	}
	f.set = f.set.With(&p)
	return p.Unsupported, nil
}

// Apply sets d.Policy of a queue or an exchange.
func (f *FilePolicies) Apply(d *Definition) (warnings []string) {
	work, kind := f.set.ForQueue, d.Type
	if d.Kind == "exchange" {
		work, kind = f.set.ForExchange, d.Kind
	}
	_, overrides := work(d.Name, encoded(d.Arguments, new(true)).Table())
	d.Policy = policyValues(overrides)
	return f.set.Ties(d.Name, kind)
}

func policyValues(overrides wire.Table) map[string]any {
	values := map[string]any{}
	for name, v := range overrides.All() {
		if n, ok := v.Int(); ok {
			values[name] = n
		} else {
			values[name] = v.String()
		}
	}
	return values
}

// putPolicies gives a topology the policies and the default queue type among some definitions.
func putPolicies(e *topology.Editor, all ...Definition) error {
	var policies []topology.Policy
	kind := e.DefaultQueueType()
	for _, d := range all {
		if d.Kind == KindQueueType {
			kind = d.Name
		} else if d.Governs() {
			p, err := d.asPolicy()
			if err != nil {
				return wire.Errorf(wire.PreconditionFailed, "%v", err)
			}
			policies = append(policies, p)
		}
	}
	if len(policies) > 0 {
		if err := e.PutPolicies(policies...); err != nil {
			return err
		}
	}
	return e.SetDefaultQueueType(kind)
}

// storePolicies stores the policies of an import in one transaction.
func storePolicies(h *vhost.Host, all []Definition, done func()) error {
	all = slices.DeleteFunc(slices.Clone(all), func(d Definition) bool { return !d.Governs() })
	if len(all) == 0 {
		return nil
	}
	if err := h.Change(func(e *topology.Editor) error { return putPolicies(e, all...) }); err != nil {
		return fmt.Errorf("the policies: %w", err)
	}
	for range all {
		done()
	}
	return h.Change((*topology.Editor).DropImported)
}

// WaitingError says that an [Import] has stored everything, and that some queues get a part of their policies later.
type WaitingError struct {
	Queues []string // each with its reason
}

func (e *WaitingError) Error() string { return strings.Join(e.Queues, "; ") }

// awaitQueues waits until the queues of an import have their policies. A policy also concerns the queues that the file lacks.
func awaitQueues(h *vhost.Host, all []Definition) error {
	listed, governs := map[string]bool{}, false
	for _, d := range all {
		governs = governs || d.Governs()
		if d.Kind == "queue" {
			listed[d.Name] = true
		}
	}
	var waiting []string
	for _, lag := range h.AwaitPolicies() {
		if governs || listed[lag.Queue] {
			waiting = append(waiting, fmt.Sprintf("queue %q lacks a part of its policy, and gets it as soon as it can: %s", lag.Queue, lag.Why))
		}
	}
	if len(waiting) > 0 {
		return &WaitingError{waiting}
	}
	return nil
}
