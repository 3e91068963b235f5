package topology

import (
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

const alternateExchange = "alternate-exchange"

var errDefault = wire.Errorf(wire.AccessRefused, "operation not permitted on the default exchange")

// FindExchange returns the error of a passive declaration, if any.
func (t *Topology) FindExchange(name string) error {
	if name == "" {
		return errDefault
	}
	if t.exchanges[name] == nil {
		return t.Missing("exchange", name)
	}
	return nil
}

// Publishable returns why clients cannot publish to an exchange, or nil.
func (t *Topology) Publishable(name string) error {
	x := t.exchanges[name]
	if x == nil {
		return t.Missing("exchange", name)
	}
	if x.Internal {
		return wire.Errorf(wire.AccessRefused, "cannot publish to internal %s", t.describe("exchange", name))
	}
	return nil
}

// DeclareExchange creates an exchange, or checks that the one with its name is equivalent.
func (e *Editor) DeclareExchange(x Exchange) error {
	if !standardType(x.Type) && x.Type != routing.Delayed && x.Type != routing.Hash {
		return wire.Errorf(wire.PreconditionFailed,
			"unknown exchange type '%s'; Perdure has direct, fanout, topic, headers, x-delayed-message and x-consistent-hash", x.Type)
	}
	if x.Name == "" {
		return errDefault
	}
	what, alternate := e.describe("exchange", x.Name), x.Args.Get(alternateExchange)
	if old := e.exchanges[x.Name]; old != nil {
		err := inequivalent(what, []difference{
			{"type", wire.String(x.Type), wire.String(old.Type)}, {"durable", wire.Bool(x.Durable), wire.Bool(old.Durable)},
			{"auto_delete", wire.Bool(x.AutoDelete), wire.Bool(old.AutoDelete)}, {"internal", wire.Bool(x.Internal), wire.Bool(old.Internal)},
			{alternateExchange, alternate, old.Args.Get(alternateExchange)},
		})
		if err == nil {
			e.setAbandoned(*old, false)
		}
		return err
	}
	if Reserved(x.Name) {
		return reservedName("exchange", x.Name)
	}
	if problem := exchangeName(alternate); alternate.Kind != 0 && problem != "" {
		return invalidArgument(alternateExchange, what, problem)
	}
	if err := x.checkTypeArguments(what); err != nil {
		return err
	}
	if err := e.roomToGrow(x.Args, nil); err != nil {
		return err
	}
	if !standardType(x.Type) {
		e.RaiseVersion()
	}
	x.ID = e.newID()
	e.PutExchange(x)
	return nil
}

// PutExchange stores an exchange under its id.
func (e *Editor) PutExchange(x Exchange) { e.put(ExchangePrefix+x.ID, encode(x.fields())) }

func reservedName(kind, name string) error {
	prefix := queuename.ReservedPrefix
	if strings.HasPrefix(name, NativePrefix) {
		prefix = NativePrefix
	}
	return wire.Errorf(wire.AccessRefused, "%s name '%s' contains reserved prefix '%s*'", kind, name, prefix)
}

// DeleteExchange deletes an exchange with its bindings. A missing one is no error.
func (e *Editor) DeleteExchange(name string, ifUnused bool) error {
	switch {
	case name == "":
		return errDefault
	case Reserved(name):
		return wire.Errorf(wire.AccessRefused, "deletion of system %s not allowed", e.describe("exchange", name))
	case e.exchanges[name] == nil:
		return nil
	case ifUnused && len(e.from[name]) > 0:
		return wire.Errorf(wire.PreconditionFailed, "%s in use", e.describe("exchange", name))
	}
	if err := e.unbindAll(slices.Concat(e.to.sorted(routing.Target{Name: name, Exchange: true}), e.from.sorted(name))); err != nil {
		return err
	}
	if x := e.exchanges[name]; x != nil { // else it has gone with its last binding
		e.put(ExchangePrefix+x.ID, "")
	}
	return nil
}

// unbindAll removes bindings by their ids. An exchange with auto-delete goes with its last binding, and so do the bindings that lead to it.
func (e *Editor) unbindAll(ids []string) error {
	waiting := map[string]bool{} // for the bindings that lead to their source
	dangling := ""               // in a cycle, a binding loses its target while it waits; the step cannot end before that binding
	for len(ids) > 0 {
		if _, open := e.bindings[dangling]; e.Full() && !open {
			return ErrAgain
		}
		id := ids[len(ids)-1]
		b, ok := e.bindings[id]
		x := e.exchanges[b.Source]
		if ids = ids[:len(ids)-1]; !ok {
			continue
		}
		last := x != nil && x.AutoDelete && len(e.from[b.Source]) == 1
		if last && e.Abandons {
			e.setAbandoned(*x, true)
		} else if last {
			leading := e.to.sorted(routing.Target{Name: x.Name, Exchange: true})
			if !waiting[id] { // they go first, so that a further step finds the rest
				waiting[id] = true
				ids = append(append(ids, id), slices.DeleteFunc(leading, func(other string) bool { return waiting[other] })...)
				continue
			}
			if len(leading) > 0 {
				dangling = leading[0]
			}
			e.put(ExchangePrefix+x.ID, "")
		}
		e.put(BindingPrefix+id, "")
	}
	return nil
}

// resolve checks a binding whose target is a name, and returns it in the form of the entries. With an error, missing says that there is nothing to unbind.
func (e *Editor) resolve(b routing.Binding, by Owner) (_ routing.Binding, missing bool, err error) {
	b.Args = b.Args.Sorted()
	switch {
	case b.Source == "" || b.Target.Exchange && b.Target.Name == "":
		return b, false, errDefault
	case strings.HasPrefix(b.Source, NativePrefix) || strings.HasPrefix(b.Target.Name, NativePrefix):
		return b, false, wire.Errorf(wire.AccessRefused, "a name that begins with '%s' stands for an endpoint or a durable, and takes no bindings",
			NativePrefix)
	case e.exchanges[b.Source] == nil:
		return b, true, e.Missing("exchange", b.Source)
	case b.Target.Exchange && e.exchanges[b.Target.Name] == nil:
		return b, true, e.Missing("exchange", b.Target.Name)
	case b.Target.Exchange:
		return b, false, nil
	}
	_, err = e.FindQueue(b.Target.Name, by)
	q := e.named[b.Target.Name]
	if q != nil {
		b.Target.Name = q.ID
	}
	return b, q == nil || len(e.idsOf(b)) == 0, err
}

// AnyWidth returns the arguments of a binding as an import stores them. A file does not say how wide a program makes its integers.
// So they get the tag L, which stands for every width. Other bindings differ by their widths, as in RabbitMQ.
func AnyWidth(args wire.Table) wire.Table {
	fields := args.Fields()
	for i, f := range fields {
		if n, ok := f.Value.Int(); ok {
			fields[i].Value = wire.Value{Kind: 'L', Raw: wire.Int(n).Raw}
		}
	}
	return wire.NewTable(fields...)
}

// idsOf returns the ids of a binding and of its imported form, as far as these exist.
func (t *Topology) idsOf(b routing.Binding) []string {
	imported := b
	imported.Args = AnyWidth(b.Args)
	return slices.DeleteFunc(slices.Compact([]string{t.bound[b], t.bound[imported]}), func(id string) bool { return id == "" })
}

// Bind adds a binding unless it exists. Its target is a name, also for a queue. by is the connection that asks.
func (e *Editor) Bind(b routing.Binding, by Owner) error {
	b, _, err := e.resolve(b, by)
	if err != nil || len(e.idsOf(b)) > 0 {
		return err
	}
	if err := e.checkBinding(b); err != nil {
		return err
	}
	if err := e.roomToGrow(b.Args, e.queues[b.Target.Name]); err != nil {
		return err
	}
	if e.routerBytes+b.Bytes() > MaxRouterBytes {
		return wire.Errorf(wire.PreconditionFailed, "the bindings of vhost '%s' have reached their limit of %d MiB for routing; "+
			"delete some, give them fewer arguments, or use more virtual hosts", e.name, MaxRouterBytes>>20)
	}
	e.put(BindingPrefix+e.newID(), encode(bindingFields(&b)))
	return nil
}

// Unbind removes a binding. A missing binding, exchange or queue is no error.
func (e *Editor) Unbind(b routing.Binding, by Owner) error {
	b, missing, err := e.resolve(b, by)
	switch {
	case missing:
		return nil
	case err != nil:
		return err
	}
	return e.unbindAll(e.idsOf(b))
}
