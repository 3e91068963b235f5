package amqptool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// A recovery leaves the topology of the promoted site as it is. But only the old site's topology tells whether a missing queue
// was temporary, what the whole name of a long one is, and what the operator must declare again.
//
// A thing is lost if the promoted site never had its entry, and has nothing in its place. So a queue that the
// old site declared in its last second is lost. One that both sites had, and that a program has deleted since, is not.

// Losses compares the topologies of the old site with the present ones. It returns the lost queues, exchanges and bindings,
// and the targets for a query of lost messages. It needs administer.
func Losses(ctx context.Context, c *client.Client, r *realm.Realm, old []admin.LostTopology) (*Definitions, admin.LostTargets, error) {
	d, targets := newDefinitions(), admin.LostTargets(nil)
	for _, v := range r.VirtualHosts {
		messages, store, _ := v.Stores()
		states := slices.DeleteFunc(slices.Clone(old), func(t admin.LostTopology) bool { return t.Store != store })
		if len(states) == 0 {
			continue
		}
		now, err := readTopology(ctx, c, v)
		if err != nil {
			return nil, nil, err
		}
		e := exporter{Definitions: d, host: exportedHost{Name: v.Name}, names: map[routing.Target]string{}}
		for _, state := range states {
			if err := topology.CheckVersion(v.Name, state.Entries[topology.VersionKey]); err != nil {
				return nil, nil, err
			}
			was := topology.New(v.Name)
			was.Apply(state.Entries)
			targets = append(targets, targetsOf(messages, was, now)...)
			targets = append(targets, letterTargets(messages, was, now)...)
			targets = append(targets, delayedTargets(messages, was, now)...)
		}
		e.addLost(states[len(states)-1], now)
		d.VHosts = append(d.VHosts, e.host)
	}
	slices.Sort(d.LeftOut)
	return d, targets, nil
}

// readTopology returns the present topology of a virtual host.
func readTopology(ctx context.Context, c *client.Client, v realm.VirtualHost) (now *topology.Topology, _ error) {
	h, err := openAsUser(ctx, c, v)
	if err != nil {
		return nil, err
	}
	err = h.Sync(ctx)
	h.Close()
	if err != nil {
		return nil, fmt.Errorf("virtual host %q: %w", v.Name, err)
	}
	h.View(func(t *topology.Topology) { now = t }) // a closed host changes it no more
	return now, nil
}

func temporary(q *topology.Queue) bool { return q.AutoDelete || q.Owner != topology.Owner{} }

// targetsOf names the temporary queues that have ended, and the queues that a server cannot find by the names of their durables.
func targetsOf(store string, was, now *topology.Topology) (targets admin.LostTargets) {
	for q := range was.AllQueues() {
		name, _ := queuename.Split(q.DurableName())
		switch successor := now.Queue(q.Name); {
		case successor == nil && temporary(q):
			targets = append(targets, admin.LostTarget{Store: store, Name: q.DurableName(), Temporary: true})
		case successor != nil && successor.ID != q.ID && (len(queuename.Stem(q.Name)) >= queuename.MaxStem || name != q.Name):
			targets = append(targets, admin.LostTarget{Store: store, Name: q.DurableName(), Successor: successor.DurableName()})
		}
	}
	return targets
}

// addLost exports a topology that has only the lost entries. Their bindings may also lead from and to things that exist.
func (e *exporter) addLost(state admin.LostTopology, now *topology.Topology) {
	was, entries := topology.New(e.host.Name), topology.Changes{}
	was.Apply(state.Entries)
	for q := range was.AllQueues() {
		switch key := topology.QueuePrefix + q.ID; {
		case temporary(q):
		case now.Queue(q.Name) != nil:
			e.names[routing.Target{Name: q.ID}] = q.Name
		case state.CutOff[key]:
			entries[key] = state.Entries[key]
		}
	}
	for x := range was.AllExchanges() {
		if key := topology.ExchangePrefix + x.ID; now.Exchange(x.Name) != nil {
			e.names[routing.Target{Name: x.Name, Exchange: true}] = x.Name
		} else if state.CutOff[key] {
			entries[key] = state.Entries[key]
		}
	}
	lost := topology.New(e.host.Name)
	lost.Apply(entries)
	e.addLostPolicies(state, was, now)
	e.nameLostSettings(state, was, now)
	e.addQueues(lost)
	e.addExchanges(lost)

	has, settled := map[routing.Binding]bool{}, topology.Changes{}
	for b := range now.AllBindings() {
		has[b] = true
	}
	for key := range state.Entries {
		if strings.HasPrefix(key, topology.BindingPrefix) && !state.CutOff[key] {
			settled[key] = ""
		}
	}
	was.Apply(settled)
	e.addBindings(slices.Values(slices.DeleteFunc(slices.Collect(was.AllBindings()), func(b routing.Binding) bool {
		if q := now.Queue(e.names[b.Target]); !b.Target.Exchange && q != nil {
			b.Target.Name = q.ID
		}
		return has[b]
	})))
}

// addLostPolicies only names the lost policies, because their limits could remove newer messages from other queues.
// Each lost queue or exchange gets its former values by its name instead, so it keeps its dead letter exchange or its alternate one.
func (e *exporter) addLostPolicies(state admin.LostTopology, was, now *topology.Topology) {
	e.live, e.former = now.Policies(), was.Policies()
	for _, p := range was.Policies() {
		has := e.live.Find(p.Name, p.Operator)
		same := has != nil && has.Pattern == p.Pattern && has.ApplyTo == p.ApplyTo && has.Priority == p.Priority && has.Definition == p.Definition
		if same || !state.CutOff[topology.PolicyPrefix+p.ID] {
			continue
		}
		e.standsIn = true
		flags := fmt.Sprintf("--apply-to %s --priority %d", p.ApplyTo, p.Priority)
		if p.Operator {
			flags += " --operator"
		}
		e.LeftOut = append(e.LeftOut, fmt.Sprintf("only the old site had policy %q of virtual host %q with the pattern %q and the definition %s; "+
			"set it again with perdure amqp policy set %s", p.Name, e.host.Name, p.Pattern, amqpview.AppendJSON(nil, wire.Nested(p.Definition)), flags))
	}
}

// nameLostSettings names a lost default queue type, and the policies whose deletion may be lost.
// A deletion leaves no entry, so such a policy looks like one that an operator has set since the promotion.
func (e *exporter) nameLostSettings(state admin.LostTopology, was, now *topology.Topology) {
	if kind := was.DefaultQueueType(); state.CutOff[topology.QueueTypeKey] && kind != now.DefaultQueueType() {
		e.LeftOut = append(e.LeftOut, fmt.Sprintf("only the old site had the default queue type %s in virtual host %q, so declarations without a type may fail; "+
			"set it again with perdure amqp policy queue-type %s", kind, e.host.Name, kind))
	}
	for _, p := range now.Policies() {
		if !state.CutOff[topology.PoliciesKey] || was.Policies().Find(p.Name, p.Operator) != nil {
			continue
		}
		command := "perdure amqp policy delete"
		if p.Operator {
			command += " --operator"
		}
		e.LeftOut = append(e.LeftOut, fmt.Sprintf("policy %q of virtual host %q is in force, and the old site may have deleted it; "+
			"unless you have set it since the promotion, delete it with %s", p.Name, e.host.Name, command))
	}
}

// Names describes each queue, exchange and binding in a few words.
func (d *Definitions) Names() (names []string) {
	for _, q := range d.Queues {
		names = append(names, fmt.Sprintf("queue %q in %s", q.Name, q.VHost))
	}
	for _, x := range d.Exchanges {
		names = append(names, fmt.Sprintf("exchange %q in %s", x.Name, x.VHost))
	}
	for _, b := range d.Bindings {
		names = append(names, fmt.Sprintf("binding from %q to %q with key %q in %s", b.Source, b.Destination, b.RoutingKey, b.VHost))
	}
	return names
}
