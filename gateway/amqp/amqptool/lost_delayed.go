package amqptool

import (
	"slices"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// delayedTargets is letterTargets for the messages of delayed exchanges. While one of these is missing, its messages may reach any queue.
func delayedTargets(store string, was, now *topology.Topology) admin.LostTargets {
	if !was.Router().Delays() {
		return nil
	}
	w := letterWays{Topology: now, bindings: map[string][]routing.Binding{}}
	for b := range now.AllBindings() {
		w.bindings[b.Source] = append(w.bindings[b.Source], b)
	}
	durables := []string{}
	for _, x := range slices.AppendSeq(slices.Collect(was.AllExchanges()), now.AllExchanges()) {
		if x.Type != routing.Delayed {
			continue
		}
		if now.Exchange(x.Name) == nil {
			return nil
		}
		durables = append(durables, w.discarding(letterWay{exchange: x.Name})...)
	}
	slices.Sort(durables)
	source := topology.Queue{ID: deadletter.Delayed().FromID, Name: deadletter.DelayedName} // the dead-letter buffers of delayed messages name it
	return admin.LostTargets{{Store: store, Name: source.DurableName(), Letters: slices.Compact(durables)}}
}
