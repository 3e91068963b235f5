package vhosts

import (
	"context"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// RefusesBatches returns why the client of a stream may publish no batch to an endpoint, or nil. It may open the stream, which transactions need too.
func (hs *Hosts) RefusesBatches(ctx context.Context, endpoint string) *fault.Fault {
	if h := hs.hostOf(endpoint); h != nil && endpoint != h.messages && !byKeeper(ctx) {
		return h.innerRefusal(endpoint)
	}
	return nil
}

// Acked is Decide for an acknowledgement in a transaction.
func (hs *Hosts) Acked(ctx context.Context, a *perdurepb.Transaction_Acked) error {
	switch h := hs.hostOf(a.GetEndpoint()); {
	case h == nil || byKeeper(ctx):
		return nil
	case a.GetEndpoint() != h.messages:
		return h.innerRefusal(a.GetEndpoint())
	default:
		return queueCall{h, hs.finder}.use(ctx, &a.Durable)
	}
}

// Transaction is Decide for the batches and the deleted keys of a transaction. body has the batches, whose lengths are checked.
// If stored is not nil, the caller calls it after the commit. It may block.
//
// A client changes the topology as a gateway does, or not at all: on the condition that the head has not changed, and with a new head.
// It may also join and leave the waitlist of the gateways, whose keys expire and are not entries.
func (hs *Hosts) Transaction(ctx context.Context, m *perdurepb.Transaction, body []byte) (stored func(), _ error) {
	var changes []*topologyChange
	changeOf := func(endpoint string) *topologyChange {
		h := hs.hostOf(endpoint)
		if h == nil || endpoint == h.messages || byKeeper(ctx) {
			return nil
		}
		if at := slices.IndexFunc(changes, func(c *topologyChange) bool { return c.store == endpoint }); at >= 0 {
			return changes[at]
		}
		changes = append(changes, &topologyChange{host: h, store: endpoint})
		return changes[len(changes)-1]
	}
	for _, post := range m.GetPosts() {
		if c := changeOf(post.GetEndpoint()); c != nil {
			c.read(body[:post.GetBytes()])
		}
		body = body[post.GetBytes():]
	}
	for _, keys := range m.GetDeletes() {
		if c := changeOf(keys.GetEndpoint()); c != nil {
			c.remove(keys.GetKeys())
		}
	}
	if len(changes) == 0 {
		return nil, nil
	}
	for _, c := range changes {
		onHead := func(k *perdurepb.Transaction_Condition) bool {
			return k.GetEndpoint() == c.store && topology.IsHeadKey(k.GetKey())
		}
		movesHead := c.setsHead && slices.ContainsFunc(m.GetConditions(), onHead)
		if c.store != c.topology || c.edits && !movesHead {
			return nil, c.innerRefusal(c.store)
		}
	}
	return hs.recorder(ctx, changes), nil
}

// topologyChange is what a transaction does to an inner store.
type topologyChange struct {
	*host
	store    string
	edits    bool              // it does more than join or leave the waitlist
	setsHead bool              // with its last message, which does not expire
	last     string            // the key of that message
	deleted  []*topology.Queue // the queues that it marks as gone
	policies [][2]string       // an action and an object for each change of a policy
}

func (c *topologyChange) remove(keys []string) {
	for _, key := range keys {
		c.setsHead = c.setsHead && key != c.last && key != topology.RaisedHeadKey
		c.edits = c.edits || !strings.HasPrefix(key, topology.WaitlistPrefix)
		c.notePolicy(key, nil)
	}
}

func (c *topologyChange) read(data []byte) {
	c.setsHead = false
	batch, err := message.ParseBatch(data)
	if err != nil || batch.Validate(message.HardMaxMessageSize) != nil {
		c.edits = true
		return
	}
	var m message.Message
	joins := batch.Count() == 1 && batch.Decode(0, &m) == nil && strings.HasPrefix(m.Key, topology.WaitlistPrefix) && m.TTL > 0
	c.edits = c.edits || !joins
	for i := 0; i < batch.Count() && batch.Decode(i, &m) == nil; i++ {
		c.setsHead, c.last = topology.IsHeadKey(m.Key) && m.TTL == 0, m.Key
		c.notePolicy(m.Key, m.Body)
		if id, ok := strings.CutPrefix(m.Key, topology.QueuePrefix); ok {
			if q := topology.DecodeQueue(id, string(m.Body)); q.Gone {
				c.deleted = append(c.deleted, q)
			}
		}
	}
}

// notePolicy keeps the change of a policy for the audit log. A deletion has no value, so it has only the id that the earlier records have.
func (c *topologyChange) notePolicy(key string, entry []byte) {
	switch id, isPolicy := strings.CutPrefix(key, topology.PolicyPrefix); {
	case key == topology.QueueTypeKey:
		c.policies = append(c.policies, [2]string{"policy.queue-type", topology.DecodeQueueType(string(entry))})
	case isPolicy && entry == nil:
		c.policies = append(c.policies, [2]string{"policy.delete", "#" + id})
	case isPolicy:
		c.policies = append(c.policies, [2]string{"policy.set", topology.DecodePolicy(id, string(entry)).Name + "#" + id})
	}
}

// recorder returns a function that records the deleted queues and the changed policies. No gateway learns who has changed them.
func (hs *Hosts) recorder(ctx context.Context, changes []*topologyChange) func() {
	for _, c := range changes {
		c.deleted = slices.DeleteFunc(c.deleted, func(q *topology.Queue) bool { // an import discards a spare durable in the same way
			before, _ := queueCall{c.host, hs.finder}.lookUp(ctx, q.DurableName()) // in doubt, it is recorded
			return before != nil && !before.listed()
		})
	}
	return func() {
		for _, c := range changes {
			cluster := hs.finder.Realm.View().Endpoints[c.messages].Cluster
			for _, p := range c.policies {
				hs.guard.RecordAction(guard.CallerOf(ctx), p[0], c.messages+"/"+p[1], nil)
			}
			for _, q := range c.deleted {
				hs.guard.RecordAction(guard.CallerOf(ctx), "queue.delete", c.messages+"/"+q.Name, nil)
				hs.finder.Process.Events.Add(eventlog.DurableChanged, cluster, "queue %s of virtual host %s is deleted%s",
					strings.ToValidUTF8(q.Name, "?"), c.name, guard.By(ctx))
			}
		}
	}
}
