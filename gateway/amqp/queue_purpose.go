package amqp

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/metrics"
)

// Old messages without a consumer are a fault in a work queue, and normal in a delay queue or a parking queue. AMQP does not declare which
// is which, so the gateway infers it from the topology and from stored counters. Only reports use the result; no delivery depends on it.
//
// For example, the queue "work" sends its dead letters to the queue "wait". They expire there, and return. Nobody has ever consumed from "wait",
// so it is a delay queue. The letters of a delay queue are meant for consumers, so work is not a parking queue.

// queuePurpose says why a queue needs no consumer. A work queue has none.
type queuePurpose string

const (
	purposeDelay   queuePurpose = "delay"
	purposeParking queuePurpose = "parking"
)

// lateExpiry is how long a message may outlast the time to live of a delay queue. After that, the queue no longer does its job.
const lateExpiry = time.Minute

// parkingWords end the names of queues into which frameworks publish failed messages themselves. No binding shows that.
var parkingWords = []string{"dlq", "dlx", "dead", "deadletter", "deadletters", "error", "errors", "parked", "parking", "parkinglot", "poison", "skipped"}

// queueStats is a queue with its figures.
type queueStats struct {
	*topology.Queue
	consumers int
	backlog   metrics.Backlog
}

// unacknowledged returns how many messages have left the queue because they were rejected, too old or too many.
func (q *queueStats) unacknowledged() uint64 {
	return q.backlog.Failed + q.backlog.Expired + q.backlog.Discarded
}

// delays reports whether expiry, and not a consumer, is the usual way out of the queue.
func (q *queueStats) delays() bool {
	b := &q.backlog
	expires := q.TTL >= 0 || b.Expiring || b.Expired > 0
	return q.DeadLetters && q.consumers == 0 && expires && b.Acknowledged+b.Failed <= b.Expired
}

func hasParkingName(name string) bool {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
	if len(words) > 1 && words[len(words)-1] == "queue" {
		words = words[:len(words)-1]
	}
	ends := func(n int) bool {
		return len(words) >= n && slices.Contains(parkingWords, strings.Join(words[len(words)-n:], ""))
	}
	return ends(1) || ends(2)
}

// purposesOf returns the purposes by the ids of their queues. It needs all queues of the virtual host, and takes views of h itself.
func purposesOf(h *vhost.Host, queues []queueStats) map[string]queuePurpose {
	used, unused := map[deadLetterTarget]bool{}, map[deadLetterTarget]bool{}
	for i := range queues {
		q := &queues[i]
		if !q.DeadLetters || q.delays() {
			continue
		}
		exit := deadLetterTarget{exchange: q.DeadExchange, anyKey: q.DeadKey == nil}
		if q.DeadKey != nil {
			exit.key = *q.DeadKey
		}
		if q.unacknowledged() > 0 {
			used[exit] = true
		} else {
			unused[exit] = true
		}
	}
	graph := exchangeGraph{host: h}
	for _, name := range graph.alternates() {
		unused[deadLetterTarget{exchange: name, anyKey: true}] = true
	}
	gets, mayGet := graph.queuesBehind(used), graph.queuesBehind(unused)
	purposes := map[string]queuePurpose{}
	for i := range queues {
		q := &queues[i]
		// A source without letters may still turn out to be a delay queue. So it proves nothing about a queue that consumers have served.
		parks := gets[q.ID] || mayGet[q.ID] && q.backlog.Acknowledged == 0
		switch {
		case q.delays() && (q.TTL < 0 || q.backlog.OldestAge <= q.TTL+lateExpiry):
			purposes[q.ID] = purposeDelay
		case parks && !q.DeadLetters || hasParkingName(q.Name):
			purposes[q.ID] = purposeParking
		}
	}
	return purposes
}

// deadLetterTarget is where a queue sends its dead letters.
type deadLetterTarget struct {
	exchange, key string
	anyKey        bool // the letters keep their routing keys
}

// exchangeGraph follows the bindings of a virtual host. Publishes may wait behind a view, so it takes many short ones.
type exchangeGraph struct {
	host    *vhost.Host
	targets map[string][]routing.Target // by their source; nil until the first use
}

// alternates returns the names of all alternate exchanges.
func (g *exchangeGraph) alternates() (names []string) {
	var all []*topology.Exchange
	g.host.View(func(t *topology.Topology) { all = slices.Collect(t.AllExchanges()) })
	for _, x := range all {
		if name, _ := (x.Policy + x.Args).Get("alternate-exchange").Text(); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// queuesBehind returns the ids of the queues that letters can reach through some exits.
func (g *exchangeGraph) queuesBehind(exits map[deadLetterTarget]bool) map[string]bool {
	queues, seen := map[string]bool{}, map[string]bool{}
	var next []routing.Target
	for exit := range exits {
		g.host.View(func(t *topology.Topology) {
			switch x := t.Exchange(exit.exchange); {
			case x == nil:
			case exit.anyKey || x.RoutesAs() == routing.Fanout || x.RoutesAs() == routing.Headers:
				next = append(next, routing.Target{Name: x.Name, Exchange: true})
			default:
				for _, id := range t.Router().Route(nil, x.Name, []string{exit.key}, "") {
					queues[id] = true
				}
			}
		})
	}
	for ; len(next) > 0; next = next[1:] {
		if to := next[0]; !to.Exchange {
			queues[to.Name] = true
		} else if !seen[to.Name] {
			seen[to.Name] = true
			next = append(next, g.targetsOf(to.Name)...)
		}
	}
	return queues
}

func (g *exchangeGraph) targetsOf(exchange string) []routing.Target {
	if g.targets == nil {
		g.targets = map[string][]routing.Target{}
		g.host.View(func(t *topology.Topology) {
			for b := range t.AllBindings() {
				g.targets[b.Source] = append(g.targets[b.Source], b.Target)
			}
		})
	}
	return g.targets[exchange]
}
