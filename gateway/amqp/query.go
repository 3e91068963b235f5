package amqp

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/server/inproc"
)

// These end before the client gives up a server, so that the gateway can still say what it could not see.
const (
	confirmTime = 1400 * time.Millisecond
	countTime   = 8 * time.Second
)

// query is a question of an operator, with its answer.
type query struct {
	amqpview.Question
	answer amqpview.Answer
}

// answerQuery implements [inproc.Answerer].
func (g *gateway) answerQuery(ctx context.Context, text []byte) ([]byte, error) {
	var q query
	if err := json.Unmarshal(text, &q.Question); err != nil {
		return nil, err
	}
	if q.Offset < 0 || q.Limit < 0 || q.Limit > amqpview.MaxRows {
		return nil, fmt.Errorf("a page has at most %d rows, and its offset cannot be negative", amqpview.MaxRows)
	}
	if q.Sort != "" && !slices.Contains(amqpview.QueueOrders, strings.TrimPrefix(q.Sort, "-")) {
		return nil, fmt.Errorf("cannot sort by %.40q; use one of %s", q.Sort, strings.Join(amqpview.QueueOrders, ", "))
	}
	g.reconcileVirtualHosts()
	hosts := g.virtualHosts()
	names := append([]string{}, slices.Sorted(maps.Keys(hosts))...)
	if q.VHost == "" && q.Kind.Shared() {
		if q.VHost = "/"; hosts["/"] == nil && len(names) > 0 {
			q.VHost = names[0]
		}
	}
	q.Search, q.answer.VHosts, q.answer.VHost = strings.ToLower(q.Search), names, q.VHost
	q.answer.Details = true
	switch v := hosts[q.VHost]; {
	case v == nil && q.VHost != "":
		return nil, fmt.Errorf("the realm has no virtual host %.255q; the section amqp of its definition lists %.255q", q.VHost, names[:min(len(names), 10)])
	case q.Kind == amqptool.CopiesKind && v != nil:
		return answerRoute(ctx, v, text)
	case q.Kind.Shared():
		if err := v.unreadable(); err != nil {
			return nil, err
		}
		q.answer.Store = v.Messages
		q.listTopology(ctx, v.known())
	case q.Kind == amqpview.Notices:
		if err := q.listNotices(ctx, hosts); err != nil {
			return nil, err
		}
	case q.Kind == amqpview.Connections || q.Kind == amqpview.Channels || q.Kind == amqpview.Consumers:
		q.listClients(g)
	default:
		return nil, fmt.Errorf("this version cannot list %.40q", q.Kind)
	}
	return json.Marshal(&q.answer)
}

// matches reports whether one of the names of a row has the text of the search.
func (q *query) matches(names ...string) bool {
	return q.Search == "" || slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), q.Search) })
}

func (q *query) wants(queue string) bool { return q.Queue == "" || q.Queue == queue }

func (q *query) wantsExchange(name string) bool {
	return q.Exchange == "" || q.Exchange == cmp.Or(name, amqpview.DefaultExchange)
}

// pageOf returns the items that the question asks for.
func pageOf[T any](q *query, all []T) []T {
	q.answer.Total, all = len(all), all[min(q.Offset, len(all)):]
	return all[:min(q.Limit, len(all))]
}

// fitting returns the rows for the first items, as many as an answer has room for.
func fitting[T, Row any](items []T, row func(T) Row) (rows []Row) {
	for size := 0; len(rows) < len(items) && size < amqpview.MaxBytes; {
		r := row(items[len(rows)])
		text, _ := json.Marshal(r) // rows have only plain values
		rows, size = append(rows, r), size+len(text)
	}
	return rows
}

func same[T any](v T) T { return v }

func arguments(t wire.Table) amqpview.Arguments {
	texts := amqpview.Arguments{}
	for _, f := range slices.Backward(t.Fields()) { // of equal names, the first one counts
		texts[f.Name] = f.Value.String()
	}
	return texts
}

// listTopology answers from the cache of h, which may be nil. Publishes wait behind a long view, so it searches and sorts afterwards.
func (q *query) listTopology(ctx context.Context, h *vhost.Host) {
	switch {
	case h == nil:
		q.answer.Unknown = true
	case q.Limit == 0:
		ctx, cancel := context.WithTimeout(ctx, confirmTime)
		defer cancel()
		if err := h.Sync(ctx); err != nil {
			q.answer.Outdated = explainFailure(err)
		}
	case q.Kind == amqpview.Queues:
		q.listQueues(ctx, h)
	case q.Kind == amqpview.Bindings:
		q.listBindings(h)
	default:
		var all []*topology.Exchange
		h.View(func(t *topology.Topology) { all = slices.Collect(t.AllExchanges()) })
		all = slices.DeleteFunc(all, func(x *topology.Exchange) bool { return !q.wantsExchange(x.Name) || !q.matches(x.Name) })
		slices.SortFunc(all, func(a, b *topology.Exchange) int { return cmp.Compare(a.Name, b.Name) })
		q.answer.Exchanges = fitting(pageOf(q, all), func(x *topology.Exchange) amqpview.Exchange {
			return amqpview.Exchange{
				Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal,
				Arguments: arguments(x.Args), Policy: arguments(x.Policy), PolicyName: x.Effect.Policy,
			}
		})
	}
}

// explainFailure says why a call to the cluster has failed.
func explainFailure(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "the cluster does not answer in time; it may have no leader, or be suspended"
	}
	return err.Error()
}

func (q *query) listBindings(h *vhost.Host) {
	var all []routing.Binding
	h.View(func(t *topology.Topology) {
		_, _, n, _ := t.Counts()
		all = make([]routing.Binding, 0, n)
		for b := range t.AllBindings() {
			if queue := t.QueueByID(b.Target.Name); queue != nil && !b.Target.Exchange {
				if queue.Gone {
					continue
				}
				b.Target.Name = queue.Name
			}
			all = append(all, b)
		}
	})
	all = slices.DeleteFunc(all, func(b routing.Binding) bool {
		touches := q.wantsExchange(b.Source) || b.Target.Exchange && q.wantsExchange(b.Target.Name)
		return !touches || q.Queue != "" && b.Target != routing.Target{Name: q.Queue} || !q.matches(b.Source, b.Target.Name, b.Key)
	})
	kinds := map[bool]string{false: "queue", true: "exchange"}
	slices.SortFunc(all, func(a, b routing.Binding) int {
		if n := cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Target.Name, b.Target.Name), cmp.Compare(a.Key, b.Key)); n != 0 {
			return n
		}
		return cmp.Or(cmp.Compare(a.Args, b.Args), cmp.Compare(kinds[a.Target.Exchange], kinds[b.Target.Exchange]))
	})
	q.answer.Bindings = fitting(pageOf(q, all), func(b routing.Binding) amqpview.Binding {
		return amqpview.Binding{
			Source: b.Source, Destination: b.Target.Name, DestinationType: kinds[b.Target.Exchange], RoutingKey: b.Key, Arguments: arguments(b.Args),
		}
	})
}

// countedQueue is a queue with its figures.
type countedQueue struct {
	*topology.Queue
	ready, unacked, consumers uint64
	info                      *client.DurableInfo // nil if the figures are not known
	letters                   vhost.LetterCounts
	oldest                    time.Duration
	detail                    *amqpview.QueueDetail
}

func (q *query) listQueues(ctx context.Context, h *vhost.Host) {
	var all []*countedQueue
	h.View(func(t *topology.Topology) {
		for queue := range t.AllQueues() {
			all = append(all, &countedQueue{Queue: queue, consumers: uint64(t.Consumers(queue.ID))})
		}
	})
	all = slices.DeleteFunc(all, func(c *countedQueue) bool {
		return !q.wants(c.Name) || !q.matches(c.Name) && strings.ToLower(c.DurableName()) != q.Search
	})
	by, reversed := strings.CutPrefix(q.Sort, "-")
	early := by == "ready" || by == "unacked" || by == "oldest"
	q.Detail = q.Detail || by == "oldest"
	if early {
		q.count(ctx, h, all)
	}
	slices.SortFunc(all, func(a, b *countedQueue) (n int) {
		switch by {
		case "ready":
			n = cmp.Compare(a.ready, b.ready)
		case "unacked":
			n = cmp.Compare(a.unacked, b.unacked)
		case "oldest":
			n = cmp.Compare(a.oldest, b.oldest)
		case "consumers":
			n = cmp.Compare(a.consumers, b.consumers)
		default:
			n = cmp.Compare(a.Name, b.Name)
		}
		if reversed {
			n = -n
		}
		return cmp.Or(n, cmp.Compare(a.Name, b.Name))
	})
	all = pageOf(q, all)
	if !early {
		q.count(ctx, h, all)
	}
	q.answer.Queues = fitting(all, func(c *countedQueue) amqpview.Queue {
		row := amqpview.Queue{
			Name: c.Name, Consumers: int(c.consumers), Durable: c.Durable, Exclusive: c.Owner != topology.Owner{}, AutoDelete: c.AutoDelete,
			Arguments: arguments(c.Args), Policy: arguments(c.Unmarked()), StoredAs: c.DurableName(), Detail: c.detail,
			LettersWaiting: c.letters.From, LettersUnrouted: c.letters.Unrouted, LettersIncoming: c.letters.For, LettersDoomed: c.letters.Doomed,
			LettersDropped: uint64(c.DroppedLetters), PolicyName: c.Effect.Policy, OperatorPolicy: c.Effect.OperatorPolicy, PolicyWaits: c.Hindrance,
		}
		if c.info != nil {
			row.Ready, row.Unacked, row.Paused = &c.ready, &c.unacked, c.info.Paused
		}
		return row
	})
}

// count asks the leader for the messages of queues. It warns of those that stay unknown.
func (q *query) count(ctx context.Context, h *vhost.Host, all []*countedQueue) {
	if len(all) == 0 {
		return
	}
	if !q.Current {
		q.answer.Warnings = append(q.answer.Warnings, "the counts of messages are missing")
		return
	}
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	queues := make([]*topology.Queue, len(all))
	for i, c := range all {
		queues[i] = c.Queue
	}
	if err := h.Describe(ctx, queues, func(i int, d *client.DurableInfo) {
		all[i].ready, all[i].unacked, all[i].info = vhost.Ready(d), d.Unacked, d
	}); err != nil {
		q.answer.Warnings = append(q.answer.Warnings, "counts of messages are missing: "+explainFailure(err))
		return
	}
	waiting, err := h.WaitingLetters(ctx)
	if err != nil {
		q.answer.Warnings = append(q.answer.Warnings, "the counts of waiting dead letters are missing: "+explainFailure(err))
	}
	for _, c := range all {
		c.letters = waiting[c.ID]
	}
	if q.Detail {
		if err := addDetails(ctx, h, all, q.Queue != ""); err != nil {
			q.answer.Warnings = append(q.answer.Warnings, "the details of queues are missing: "+explainFailure(err))
		}
	}
	h.View(func(t *topology.Topology) { // a queue that was deleted meanwhile needs no warning
		if at := slices.IndexFunc(all, func(c *countedQueue) bool { return c.info == nil && t.Alive(c.ID) }); at >= 0 {
			h.RecheckDurables()
			q.answer.Warnings = append(q.answer.Warnings, fmt.Sprintf("the durable of queue %q was deleted; the server creates it again", all[at].Name))
		}
	})
}

// listClients answers for the connections of the gateway.
func (q *query) listClients(g *gateway) {
	var connections []amqpview.Connection
	var channels []amqpview.Channel
	var consumers []amqpview.Consumer
	open := slices.DeleteFunc(g.openConnections(), (*connection).isDirect)
	slices.SortFunc(open, func(a, b *connection) int { return cmp.Compare(a.number, b.number) })
	for _, c := range open {
		row := amqpview.Connection{
			Origin: amqpview.Origin{Server: g.server.Name(), Connection: c.number, Client: c.name, VHost: c.vhost.Name},
			User:   c.userID, Address: c.socket.RemoteAddr().String(), Product: c.product, Since: c.since.UTC(),
			Heartbeat: int(c.heartbeat / time.Second), Blocked: c.blocked.Load(), Listener: c.socket.LocalAddr().String(), TLS: inproc.Encrypted(c.socket),
		}
		found := q.matches(row.Client, row.User, row.Address, row.Server)
		if q.VHost != "" && q.VHost != row.VHost || !found && q.Kind != amqpview.Consumers {
			continue
		}
		ofConnection := c.allChannels()
		slices.SortFunc(ofConnection, func(a, b *channel) int { return cmp.Compare(a.number, b.number) })
		for _, ch := range ofConnection {
			channelRow, open := ch.channelRow(row.Origin)
			if !open {
				continue
			}
			row.Channels, row.Consumers, row.Unacked = row.Channels+1, row.Consumers+channelRow.Consumers, row.Unacked+channelRow.Unacked
			switch q.Kind {
			case amqpview.Channels:
				channels = append(channels, channelRow)
			case amqpview.Consumers:
				consumers = append(consumers, slices.DeleteFunc(ch.consumerRows(row.Origin, q), func(k amqpview.Consumer) bool {
					return !q.wants(k.Queue) || !found && !q.matches(k.Queue, k.Tag)
				})...)
			}
		}
		connections = append(connections, row)
	}
	switch q.Kind {
	case amqpview.Channels:
		q.answer.Channels = fitting(pageOf(q, channels), same)
	case amqpview.Consumers:
		q.answer.Consumers = fitting(pageOf(q, consumers), same)
	default:
		q.answer.Connections = fitting(pageOf(q, connections), same)
	}
}

// channelRow describes the channel. It reports false if the channel has ended.
func (ch *channel) channelRow(from amqpview.Origin) (amqpview.Channel, bool) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	row := amqpview.Channel{
		Origin: from, Channel: int(ch.number), Prefetch: ch.mu.prefetch, GlobalPrefetch: ch.mu.globalPrefetch,
		Consumers: len(ch.mu.consumers), Unacked: ch.mu.state.Unsettled() + len(ch.mu.waiting),
	}
	if ch.mu.state.Confirming() {
		row.Mode = "confirm"
	} else if ch.mu.state.Transacting() {
		row.Mode = "tx"
	}
	return row, !ch.mu.ended
}

func (ch *channel) consumerRows(from amqpview.Origin, q *query) (rows []amqpview.Consumer) {
	var ids []string
	var holds map[*subscription][]string
	ch.mu.Lock()
	if q.Detail && q.Limit > 0 {
		holds = ch.heldIDs(q.Queue)
	}
	for _, tag := range slices.Sorted(maps.Keys(ch.mu.consumers)) {
		k := ch.mu.consumers[tag]
		single := k.sub.queue != nil && k.sub.queue.SingleActive
		ids, rows = append(ids, k.id), append(rows, amqpview.Consumer{
			Origin: from, Channel: int(ch.number), Queue: k.queue, Tag: tag, Active: !single, Exclusive: k.sole && !single,
			NoAck: k.noAck, Prefetch: k.prefetch % maxHeld, Unacked: k.sub.refs - 1, Held: holds[k.sub],
		})
	}
	ch.mu.Unlock()
	ch.host.View(func(t *topology.Topology) {
		for i, id := range ids {
			if !rows[i].Active {
				_, rows[i].Active = t.ConsumerState(id)
			}
		}
	})
	return rows
}
