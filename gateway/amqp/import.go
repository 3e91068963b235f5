package amqp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// Definition is a queue, an exchange, a binding or a policy for an import.
type Definition struct {
	Kind                          string // queue, exchange, binding, or see KindPolicy
	Name, Type                    string // of a binding: the name and the kind of its destination
	Source, Key                   string // of a binding
	Durable, AutoDelete, Internal bool
	Priority                      int64 // of a policy
	// A value is nil, a bool, an int64, a float64, a string, a []any or a map[string]any. Policy has arguments too, which override the others.
	Arguments, Policy map[string]any
}

// Verdict says what an import does with a definition. If it neither creates, changes, refuses nor warns, the virtual host has it already.
type Verdict struct {
	Creates, Changes bool // only a policy changes
	Refusal          string
	Inequivalent     bool           // the refusal is that it exists with other arguments
	Warnings         []string       // the last verdict also has those about the whole import
	Policy           map[string]any // what a new or changed queue or exchange gets beside its arguments

	Overdue error // only the last verdict has it: see [amqptool.ImportEffects]
}

// addEffects gives the last verdict what concerns the whole import.
func addEffects(verdicts []Verdict, e amqptool.ImportEffects) []Verdict {
	if len(verdicts) > 0 {
		last := &verdicts[len(verdicts)-1]
		last.Warnings = slices.Concat(last.Warnings, e.Notes)
		last.Overdue = e.Overdue
	}
	return verdicts
}

// openAsUser opens a virtual host for a short time, in the name of a client's user.
func openAsUser(ctx context.Context, c *client.Client, v realm.VirtualHost) (*vhost.Host, error) {
	o := vhost.Options{Name: v.Name, Logger: slog.New(slog.DiscardHandler)}
	o.Messages, o.Topology, o.Letters = v.Stores()
	return vhost.Open(ctx, c, o)
}

// PlanImport tries definitions on a copy of a virtual host, in their order. It refuses the bindings of what it has refused.
func PlanImport(ctx context.Context, c *client.Client, v realm.VirtualHost, all []Definition) ([]Verdict, error) {
	h, err := openAsUser(ctx, c, v)
	if err != nil {
		return nil, err
	}
	defer h.Close()
	e, err := h.Draft()
	if err != nil {
		return nil, err
	}
	before, queues := e.Policies(), slices.Collect(e.AllQueues())
	verdicts := planOn(e, h.NewID, all)
	if e.Edits() == 0 {
		return verdicts, nil
	}
	effects, err := amqptool.EffectsOfImport(ctx, h, e.Topology, before, queues)
	if err != nil {
		return nil, err
	}
	return addEffects(verdicts, effects), nil
}

func planOn(e *topology.Editor, newID func() string, all []Definition) []Verdict {
	verdicts, refused := make([]Verdict, len(all)), map[[2]string]bool{}
	for i, d := range all {
		_, exists := d.lookUp(e.Topology)
		before := e.Edits()
		if d.Kind == "binding" && (refused[[2]string{"exchange", d.Source}] || refused[[2]string{d.Type, d.Name}]) {
			verdicts[i].Refusal = "its source or its destination is left out"
		} else if refusal, ok := errors.AsType[*wire.Error](d.edit(e, newID)); ok {
			verdicts[i].Refusal, refused[[2]string{d.Kind, d.Name}] = refusal.Text, true
			verdicts[i].Inequivalent = refusal.Inequivalent
		} else if e.Edits() > before {
			policy, _ := d.lookUp(e.Topology)
			verdicts[i] = Verdict{Creates: !exists, Changes: exists, Policy: policyValues(policy)}
		}
	}
	return verdicts
}

// lookUp reports whether a topology has something with the kind and the name of the definition, and returns its policy.
func (d *Definition) lookUp(t *topology.Topology) (policy wire.Table, exists bool) {
	switch {
	case d.Governs():
		return "", d.Kind == KindQueueType || t.Policies().Find(d.Name, d.Kind == KindOperatorPolicy) != nil
	case d.Kind == "queue" && t.Queue(d.Name) != nil:
		return t.Queue(d.Name).Unmarked(), true
	case d.Kind == "exchange" && t.Exchange(d.Name) != nil:
		return t.Exchange(d.Name).Policy, true
	}
	return "", false
}

// edit gives a topology the definition. For a queue it makes only the entry, so that is only for plans.
func (d *Definition) edit(e *topology.Editor, newID func() string) error {
	if d.Governs() {
		return putPolicies(e, *d)
	}
	q, err := d.declaration()
	switch {
	case err != nil:
		return err
	case d.Kind == "exchange":
		return e.ImportExchange(topology.Exchange{
			Name: d.Name, Type: d.Type, Durable: d.Durable, AutoDelete: d.AutoDelete, Internal: d.Internal, Args: q.Args, Policy: q.Policy,
		})
	case d.Kind == "binding":
		to := routing.Target{Name: d.Name, Exchange: d.Type == "exchange"}
		return e.Bind(routing.Binding{Source: d.Source, Key: d.Key, Args: topology.AnyWidth(q.Args), Target: to}, topology.Owner{})
	}
	q = e.WithDefaultType(d.typed(e.Topology, q))
	old, err := e.CheckImport(&q)
	if err != nil {
		return err
	}
	if changed := *e.Imported(old, q.Policy); old.ID == "" || old.Policy != changed.Policy {
		changed.ID = cmp.Or(old.ID, newID())
		e.PutQueue(changed)
	}
	return nil
}

// typed adds the type of a queue to its arguments, unless it is classic by default. Terraform replaces a queue whose arguments differ from its own.
func (d *Definition) typed(t *topology.Topology, q topology.Declaration) topology.Declaration {
	const argument, classic = "x-queue-type", "classic"
	if d.Type != "" && q.Args.Get(argument).Kind == 0 && (d.Type != classic || t.DefaultQueueType() != classic) {
		q.Args = q.Args.With(wire.Field{Name: argument, Value: wire.String(d.Type)})
	}
	return q
}

// declaration encodes the tables of a definition. It checks what the form of a frame ensures for clients.
func (d *Definition) declaration() (topology.Declaration, error) {
	fits := max(len(d.Name), len(d.Source), len(d.Key)) <= wire.MaxShort && stripped(d.Name) == d.Name
	q := topology.Declaration{
		Name: d.Name, Durable: d.Durable, AutoDelete: d.AutoDelete, Args: encoded(d.Arguments, &fits).Table(), Policy: encoded(d.Policy, &fits).Table(),
	}
	if !fits || !q.Args.Valid() {
		return q, wire.Errorf(wire.PreconditionFailed, "names and keys may have %d bytes, a name no line end, and arguments %d levels", wire.MaxShort, wire.MaxDepth)
	}
	return q, nil
}

func encoded(value any, fits *bool) wire.Value {
	switch v := value.(type) {
	case bool:
		return wire.Bool(v)
	case int64:
		return wire.Int(v)
	case float64:
		return wire.Float(v)
	case string:
		return wire.String(v)
	case []any:
		var items []wire.Value
		for _, item := range v {
			items = append(items, encoded(item, fits))
		}
		return wire.Array(items...)
	case map[string]any:
		var fields []wire.Field
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if *fits = *fits && len(name) <= wire.MaxShort; *fits {
				fields = append(fields, wire.Field{Name: name, Value: encoded(v[name], fits)})
			}
		}
		return wire.Nested(wire.NewTable(fields...))
	}
	return wire.Value{Kind: wire.KindVoid}
}

// Import carries out the definitions that PlanImport has accepted. It calls done for each, from several goroutines. A repeat does no harm.
// After a [WaitingError], no repeat is needed.
func Import(ctx context.Context, c *client.Client, v realm.VirtualHost, all []Definition, done func()) error {
	h, err := openAsUser(ctx, c, v)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := storeAll(ctx, c, h, v.QuorumDefaults, all, done); err != nil {
		return err
	}
	return awaitQueues(h, all) // outside the group, whose active member must be a server
}

func storeAll(ctx context.Context, c *client.Client, h *vhost.Host, defaults realm.QuorumDefaults, all []Definition, done func()) error {
	// The sweeper would take a gateway outside the group for dead, and delete the durables that wait for their entries.
	g, err := c.Group(ctx, h.Topology, h.Topology, client.Descriptor(h.Self()))
	if err != nil {
		return err
	}
	defer func() { _ = g.Leave(context.WithoutCancel(ctx)) }() // otherwise the lease ends the membership
	// Existing things get their policies last. A backlog may then expire at once, and its dead letters need their routes.
	// So queues with a dead letter exchange come after the others, which may lose a limit.
	for step, kind := range []string{"queue", "exchange", "binding", "exchange", "queue", "queue"} {
		policies := step > 2
		if step == 3 {
			if err := storePolicies(h, all, done); err != nil {
				return err
			}
		}
		// Changes that wait share a transaction. Each queue also needs a call of its own.
		room := make(chan struct{}, map[string]int{"queue": 64, "exchange": 1000, "binding": 1000}[kind])
		var working sync.WaitGroup
		var failure atomic.Pointer[error]
		for i := 0; i < len(all) && failure.Load() == nil; i++ {
			if d := &all[i]; d.Kind == kind && (step < 4 || d.hasLetters() == (step == 5)) {
				room <- struct{}{}
				working.Go(func() {
					if err := d.store(h, defaults, policies); err != nil {
						failure.CompareAndSwap(nil, new(fmt.Errorf("%s %q: %w", d.Kind, d.Name, err)))
					} else if !policies {
						done()
					}
					<-room
				})
			}
		}
		if working.Wait(); failure.Load() != nil {
			return *failure.Load()
		}
	}
	return nil
}

func (d *Definition) hasLetters() bool {
	return d.Policy["x-dead-letter-exchange"] != nil || d.Arguments["x-dead-letter-exchange"] != nil
}

// store creates what a definition names. Only with policies does it change an existing queue or exchange.
func (d *Definition) store(h *vhost.Host, defaults realm.QuorumDefaults, policies bool) error {
	if d.Kind != "queue" {
		return h.Change(func(e *topology.Editor) error {
			if d.Kind == "exchange" && !policies && e.Exchange(d.Name) != nil {
				return nil
			}
			return d.edit(e, nil)
		})
	}
	declaration, err := d.declaration()
	if err != nil {
		return err
	}
	h.View(func(t *topology.Topology) { declaration = d.typed(t, declaration) })
	q, _, err := h.DeclareQueueWith(declaration, defaults)
	if err != nil || !policies || q.Policy == declaration.Policy {
		return err
	}
	var next *topology.Queue
	h.View(func(t *topology.Topology) { next = t.Imported(q, declaration.Policy) })
	if next == q || next.Governed || q.Governed { // the active gateway applies policies
		return nil
	}
	return h.SetPolicy(q, declaration.Policy)
}
