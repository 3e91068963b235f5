package amqptool

import (
	"slices"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// letterTargets says for each queue of the old site which discarding queues its dead letters can reach now.
// If there is one, a recovery refuses the expired messages of that queue, and its letters that were on their way.
func letterTargets(store string, was, now *topology.Topology) (targets admin.LostTargets) {
	w := newLetterWays(now)
	for old := range was.AllQueues() {
		q, same := now.Queue(old.Name), now.QueueByID(old.ID)
		durables := w.from(q)
		if same != nil && same != q && same.DeadLetters && (w.from(same) == nil || !slices.Equal(w.from(same), durables)) {
			continue // a deleted queue still routes its own letters
		}
		if durables != nil {
			targets = append(targets, admin.LostTarget{Store: store, Name: old.DurableName(), Letters: durables})
		}
	}
	return targets
}

// letterWay is where a queue sends its dead letters.
type letterWay struct {
	exchange, key string
	keyed         bool // otherwise each letter keeps its keys
}

type letterWays struct {
	*topology.Topology
	bindings map[string][]routing.Binding // by source
	found    map[letterWay][]string
}

func newLetterWays(t *topology.Topology) *letterWays {
	w := &letterWays{Topology: t, bindings: map[string][]routing.Binding{}, found: map[letterWay][]string{}}
	for b := range t.AllBindings() {
		w.bindings[b.Source] = append(w.bindings[b.Source], b)
	}
	return w
}

// wayOf reports false if a queue has no dead letters, or if these can reach any queue.
func wayOf(q *topology.Queue) (way letterWay, known bool) {
	if q == nil || !q.DeadLetters || q.DeadExchange == "" && q.DeadKey == nil {
		return way, false
	}
	way.exchange = q.DeadExchange
	if q.DeadKey != nil {
		way.key, way.keyed = *q.DeadKey, true
	}
	return way, true
}

func dropsHead(q *topology.Queue) bool { return !q.Refuses && (q.MaxLength > 0 || q.MaxBytes > 0) }

// from is discarding for the way of a queue. It returns nil if the letters can reach any queue.
func (w *letterWays) from(q *topology.Queue) []string {
	way, known := wayOf(q)
	if !known {
		return nil
	}
	if w.found[way] == nil {
		w.found[way] = w.discarding(way)
	}
	return w.found[way]
}

// discarding returns the durables of the queues on a way that drop their heads. It never returns nil.
func (w *letterWays) discarding(way letterWay) []string {
	durables := []string{}
	for _, id := range w.queues(way) {
		if q := w.QueueByID(id); q != nil && dropsHead(q) {
			durables = append(durables, q.DurableName())
		}
	}
	slices.Sort(durables)
	return slices.Compact(durables)
}

// queues returns the ids of the queues on a way. If the route depends on the message, it follows all bindings.
func (w *letterWays) queues(way letterWay) (ids []string) {
	fixed, seen := way.keyed, map[string]bool{}
	for open := []string{way.exchange}; len(open) > 0; open = open[1:] {
		x := w.Exchange(open[0])
		if x == nil || seen[x.Name] {
			continue
		}
		seen[x.Name], fixed = true, fixed && x.RoutesAs() != routing.Headers
		if alternate, _ := (x.Policy + x.Args).Get("alternate-exchange").Text(); alternate != "" {
			open = append(open, alternate)
		}
		for _, b := range w.bindings[x.Name] {
			if b.Target.Exchange {
				open = append(open, b.Target.Name)
			} else {
				ids = append(ids, b.Target.Name)
			}
		}
	}
	if fixed {
		return w.Router().Route(nil, way.exchange, []string{way.key}, "")
	}
	return ids
}
