package messaging

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// namedKeys is a part of a transaction that concerns keys of a durable.
type namedKeys struct {
	endpoint, durable string
	use               func(d store.Durable) error // in a turn of the group
}

// keysOf returns how many keys a transaction deletes.
func keysOf(m *perdurepb.Transaction) (n int) {
	for _, k := range m.GetDeletes() {
		n += len(k.GetKeys())
	}
	return n
}

// keys translates what a transaction says of keys: the durables that must keep the messages of a
// batch, the keys to delete, and the revisions that keys must have.
func (p *publishStream) keys(ctx context.Context, m *perdurepb.Transaction, t *transaction) error {
	if p.messaging.Virtual.IsOptimistic(p.target.Endpoint.Name, m) {
		return p.conditionOnRoutes(ctx, m.GetConditions()[0], t)
	}
	if err := p.messaging.Virtual.InvalidateRoutes(ctx, p.target, m); err != nil {
		return err
	}
	var all []namedKeys
	at := t.body
	for i, post := range m.GetPosts() {
		batch := at[:post.GetBytes()]
		at = at[post.GetBytes():]
		if post.GetDurable() != "" {
			all = append(all, namedKeys{post.GetEndpoint(), post.GetDurable(), func(d store.Durable) error {
				if d.Kind() == durable.KindMap {
					t.head.Posts[i].Map = d.ID()
				}
				return keptBy(d, i, batch)
			}})
		}
	}
	for _, k := range m.GetDeletes() {
		all = append(all, namedKeys{k.GetEndpoint(), k.GetDurable(), func(d store.Durable) error {
			t.head.Removes = append(t.head.Removes, &statepb.RemoveKeys{Durable: d.ID(), Keys: k.GetKeys()})
			return nil
		}})
	}
	for _, c := range m.GetConditions() {
		if c.GetDurable() != "" {
			all = append(all, namedKeys{c.GetEndpoint(), c.GetDurable(), func(d store.Durable) error {
				return p.conditionOnKey(d, c, t)
			}})
		}
	}
	if len(all) == 0 {
		return nil
	}
	of := make([]*route.Target, len(all))
	for i, k := range all {
		var err error
		if of[i], err = p.endpointTarget(ctx, k.endpoint, k.durable, realm.MayPublish); err != nil {
			return err
		}
	}
	var wrong error
	err := p.target.Do(ctx, func(svc *service.Core) {
		for i, k := range all {
			d, err := keyedDurable(of[i], svc, k.durable)
			if err == nil {
				err = k.use(d)
			}
			if err != nil {
				wrong = err
				return
			}
		}
	})
	return errors.Join(err, wrong)
}

// conditionOnKey translates a condition on a key, in a turn of the group. Only a load changes a lineage,
// so the state machine refuses the transaction if one comes between this comparison and the entry.
func (p *publishStream) conditionOnKey(d store.Durable, c *perdurepb.Transaction_Condition, t *transaction) error {
	revision := c.GetLastId()
	if c.GetLineage() != 0 {
		svc := p.target.Service.Core
		if svc.Lineage(p.target.Place(), d.Store()) != c.GetLineage() {
			return fault.Newf(perdurepb.Reason_REASON_CONFLICT, "the version of key %q is from another history of its store: a saved state was loaded, or the store began anew; read the key again", c.GetKey())
		}
		if revision = c.GetRevision(); t.head.Load == nil {
			t.head.Load = proto.Uint64(svc.LastLoad())
		}
	}
	t.head.Conditions = append(t.head.Conditions, &statepb.Condition{Durable: d.ID(), Key: c.GetKey(), Revision: revision})
	return nil
}

// keptBy checks that a durable will keep all messages of a batch.
func keptBy(d store.Durable, i int, batch []byte) error {
	b, err := message.ParseBatch(batch)
	if err != nil {
		return batchFault(uint64(i+1), err, perdurepb.Reason_REASON_BATCH_TOO_LARGE)
	}
	wants, err := message.ParseStoredMatcher(translate.OrAll(d.Matcher()))
	if err != nil {
		return err
	}
	keys, field := b.Keys(d.KeyField()), d.KeyField()
	for i := range b.Count() {
		switch key := keys.Key(i, nil); {
		case len(key) == 0 && field != "":
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "message %d has no field %s of at most %d bytes, which is the key of durable %s", i+1, field, message.MaxNameLen, d.Name())
		case len(key) == 0:
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "message %d has no key", i+1)
		case !wants.Match(b, i):
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "durable %s would not keep the message of key %s: it wants %s", d.Name(), key, d.Matcher())
		}
	}
	return nil
}
