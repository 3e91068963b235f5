package topology

import (
	"cmp"
	"maps"
	"slices"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func (p *Policy) fields() []entryField {
	return []entryField{
		{"name", &p.Name}, {"operator", &p.Operator}, {"pattern", &p.Pattern}, {"apply-to", &p.ApplyTo},
		{"priority", &p.Priority}, {"definition", &p.Definition},
	}
}

// DecodePolicy reads the entry of a policy, as [DecodeQueue] does. It does not compile the pattern: see [Policy.Prepare].
func DecodePolicy(id, value string) *Policy {
	p := &Policy{ID: id}
	decode(value, p.fields())
	return p
}

// Policies returns the policies and the operator policies.
func (t *Topology) Policies() PolicySet { return t.policies }

// listPolicy adds a policy or removes it, and lists the exchanges again that it matches. So they change in the same step at every gateway.
func (t *Topology) listPolicy(id, value string, present bool) {
	p := &Policy{ID: id}
	if present {
		decode(value, p.fields())
		_ = p.Prepare() // its writer has checked it
		t.policies = t.policies.With(p)
	} else if at := slices.IndexFunc(t.policies, func(other *Policy) bool { return other.ID == id }); at >= 0 {
		p = t.policies[at]
		t.policies = slices.Concat(t.policies[:at], t.policies[at+1:])
	}
	if p.Operator || !slices.Contains(p.kinds, exchangeKind) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(t.exchanges)) {
		switch x := t.exchanges[name]; {
		case name == "" || !p.fits(name, exchangeKind):
		case x.ID != "":
			t.set(ExchangePrefix+x.ID, t.entries[ExchangePrefix+x.ID])
		default:
			t.listExchange(x, false)
			t.listExchange(t.governed(&Exchange{Name: name, Type: x.Type, Durable: true}), true)
		}
	}
}

// governed gives an exchange that is not listed yet the values of its policy, if it has one.
func (t *Topology) governed(x *Exchange) *Exchange {
	if effect, overrides := t.policies.ForExchange(x.Name, x.Args); effect != (Effect{}) {
		x.Effect, x.Policy = effect, overrides
	}
	return x
}

// PutPolicies adds prepared policies, or replaces those with their names. It stores all or none, because one may hide another.
func (e *Editor) PutPolicies(all ...Policy) error {
	type identity struct {
		name     string
		operator bool
	}
	sizes, total := map[identity]int{}, 0
	for _, p := range e.policies {
		sizes[identity{p.Name, p.Operator}] = len(e.entries[PolicyPrefix+p.ID])
	}
	for _, p := range all {
		sizes[identity{p.Name, p.Operator}] = len(encode(p.fields()))
	}
	for _, size := range sizes {
		total += size
	}
	if len(sizes) > MaxPolicies || total > maxPolicyBytes {
		return wire.Errorf(wire.PreconditionFailed, "vhost '%s' may have %d policies, with %d MiB together; delete some, or let one pattern match more names",
			e.name, MaxPolicies, maxPolicyBytes>>20)
	}
	e.RaiseVersion()
	for _, p := range all {
		switch old, value := e.policies.Find(p.Name, p.Operator), encode(p.fields()); {
		case old == nil:
			e.putPolicy(e.newID(), value)
		case e.entries[PolicyPrefix+old.ID] != value:
			e.putPolicy(old.ID, value)
		}
	}
	return nil
}

func (e *Editor) putPolicy(id, value string) {
	e.put(PolicyPrefix+id, value)
	e.put(PoliciesKey, encode([]entryField{{"change", new(e.newID())}}))
}

// DeletePolicy deletes a policy. A missing one is no error.
func (e *Editor) DeletePolicy(name string, operator bool) {
	if p := e.policies.Find(name, operator); p != nil {
		e.putPolicy(p.ID, "")
	}
}

// DropImported removes the values of an import from the exchanges that have a policy now. They would return with the deletion of that policy.
func (e *Editor) DropImported() error {
	for _, name := range slices.Sorted(maps.Keys(e.exchanges)) {
		if x := e.exchanges[name]; x.Effect != (Effect{}) && wire.Table(e.entries[ExchangePrefix+x.ID]).Get("policy").Kind != 0 {
			if e.Full() {
				return ErrAgain
			}
			e.PutExchange(*x)
		}
	}
	return nil
}

const (
	typeArgument = "x-queue-type"
	typeField    = "type" // of the entry with QueueTypeKey
)

// DecodeQueueType reads the value of QueueTypeKey. It returns "" for a missing or malformed one.
func DecodeQueueType(value string) string {
	kind, _ := wire.Table(value).Get(typeField).Text()
	return kind
}

// StatedQueueType returns the default queue type that an operator has set, or "".
func (t *Topology) StatedQueueType() string { return DecodeQueueType(t.entries[QueueTypeKey]) }

// DefaultQueueType returns the type of a new queue without x-queue-type.
func (t *Topology) DefaultQueueType() string { return cmp.Or(t.StatedQueueType(), classic) }

// SetDefaultQueueType changes no existing queue.
func (e *Editor) SetDefaultQueueType(kind string) error {
	if kind != classic && kind != quorum {
		return wire.Errorf(wire.PreconditionFailed, "the default queue type is '%.40s', and must be classic or quorum", kind)
	}
	if kind == e.DefaultQueueType() {
		return nil
	}
	e.RaiseVersion()
	e.put(QueueTypeKey, encode([]entryField{{typeField, &kind}}))
	return nil
}

// WithDefaultType gives a declaration the default queue type, if it names no type and can have that one.
// The programs of an existing classic queue can still declare it.
func (t *Topology) WithDefaultType(d Declaration) Declaration {
	open := d.Durable && !d.Exclusive && !d.AutoDelete && !d.Generated && d.Args.Get(typeArgument).Kind == 0
	if old := t.named[d.Name]; open && t.DefaultQueueType() == quorum && (old == nil || old.Quorum) {
		d.Args = d.Args.With(wire.Field{Name: typeArgument, Value: wire.String(quorum)})
	}
	return d
}
