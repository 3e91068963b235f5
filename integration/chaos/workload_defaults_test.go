package chaos

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// smallLimit is each limit of the workload defaults. A burst has twice as many messages.
const smallLimit = 4

// defaults has a definition and a program that name no deletion. Bursts pass the limits of a listed durable, a template, a program's
// own rules, a link and a store with a retention. Workers reject messages, and fail them until max_deliveries. Each confirmed message
// is acknowledged, pending, retained or a dead letter. Two maps with one key keep their own values.
//
// Each limit has a store of its own, so that no other limit refuses first. The link stays in one cluster, because a backup
// captures each cluster at its own moment.
var defaults = workload{
	name:  "defaults",
	level: catalog.LevelSafe,
	stores: []store{
		{name: "safe-listed", keys: fmt.Sprintf("durables: [{name: work, type: shared, message_limit: %d, max_deliveries: 2}]", smallLimit)},
		{name: "safe-template", template: "small", keys: fmt.Sprintf("templates: [{name: small, type: shared, message_limit: %d}]", smallLimit)},
		{name: "safe-own", template: "open", keys: "templates: [{name: open, type: shared, own_rules: all}]"},
		{name: "safe-history", keys: fmt.Sprintf("message_limit: %d, retention: {time: 720h}", smallLimit)},
		{name: "safe-near", keys: "max_message_size: 1KiB"},
		{name: "safe-far", keys: "durables: [" + archive + "]"},
		{name: "safe-maps", keys: "durables: [{name: stock, type: map}, {name: price, type: map}]"},
	},
	links:  []string{fmt.Sprintf("{name: safe, from: safe-near, to: safe-far, message_limit: %d}", smallLimit)},
	drains: []string{"safe-listed/work", "safe-template/work", "safe-own/work"},
	start: func(r *run) checks {
		ensureWork(r, "safe-template")
		ensureWork(r, "safe-own", client.WithRules(client.Rules{MessageLimit: smallLimit, MaxDeliveries: 2}))
		queues := []*deposits{newDeposits(r, "safe-listed"), newDeposits(r, "safe-template"), newDeposits(r, "safe-own")}
		history, near := newDeposits(r, "safe-history"), newDeposits(r, "safe-near")
		for _, d := range append([]*deposits{near}, queues...) {
			r.sources(d.store+"-publisher", 1, repeat(1500*time.Millisecond, d.burst))
		}
		for _, d := range queues {
			r.sinks(d.store+"-worker", 1, repeat(300*time.Millisecond, d.work))
		}
		r.sources("safe-historian", 1, repeat(1500*time.Millisecond, func(l *life) error { return cmp.Or(history.burst(l), history.purge(l)) }))
		r.sources("safe-map-writer", 1, repeat(500*time.Millisecond, putIntoBothMaps))
		return checks{audit: func(a *audit) {
			for _, d := range queues {
				pending := a.browse(d.store, client.OfDurable("work")) // first, because messages move from here to the letters
				d.judge(a, pending, a.builtinLetters(d.store))
			}
			history.judge(a, a.browse(history.store))
			waiting := a.browse(near.store)
			near.judge(a, waiting, a.browse("safe-far"))
		}}
	},
}

// ensureWork creates the durable work from the template of a store.
func ensureWork(r *run, store string, opts ...client.SubscribeOption) {
	err := r.await(func(ctx context.Context) error {
		return failure(r.admin.EnsureDurable(ctx, store, "work", append(opts, client.Shared())...))
	})
	if err != nil {
		r.violate(clientsContinue, "the durable of store %s is not created: %v", store, err)
	}
}

// repeat returns an actor that does a round about every d.
func repeat(d time.Duration, round func(*life) error) func(*life) error {
	return func(l *life) (err error) {
		for err == nil && l.every(d) {
			err = l.endure(round(l))
		}
		return err
	}
}

// deposits are the messages of one store, and what the clients have done with them.
type deposits struct {
	*ledger
	released *guarded[map[string]bool] // by body: a client has acknowledged or purged the message, or has tried to
}

func newDeposits(r *run, store string) *deposits {
	return &deposits{ledger: r.ledger(store), released: guard(map[string]bool{})}
}

func (d *deposits) release(body string) {
	d.released.with(func(released map[string]bool) { released[body] = true })
}

// burst publishes two batches at once. Each fills the limit.
func (d *deposits) burst(l *life) (first error) {
	results := make(chan error)
	for range 2 {
		batch := make([]*message.Message, smallLimit)
		for i := range batch {
			batch[i] = d.begin(l, pick(l.rng, []string{"usual", "usual", "rejected", "failing"}))
		}
		go func() { results <- d.offer(l, batch) }()
	}
	for range 2 {
		first = cmp.Or(first, <-results)
	}
	return first
}

// offer publishes a batch, unless the store refuses it for a limit.
func (d *deposits) offer(l *life, batch []*message.Message) error {
	_, err := l.c.Tx().NoWait().Publish(d.store, batch...).Commit(l.ctx)
	for _, m := range batch {
		_ = d.end(m, 0, err) // returns err
	}
	if err == nil {
		l.step()
	} else if is(err, client.ErrStoreFull) {
		l.count("defaults: refusals of " + d.store)
	}
	return except(err, client.ErrStoreFull, client.ErrSuspended)
}

// work takes messages, and settles each as its body says. Only the durable of the template has no max_deliveries.
func (d *deposits) work(l *life) error {
	list, err := l.c.Take(l.ctx, d.store, "work", client.TakeOptions{Max: smallLimit, Wait: takeWait, Lease: 2 * time.Second})
	if err != nil || len(list) == 0 {
		return err
	}
	var settlements []client.Settlement
	for _, t := range list {
		switch kind := keyOf(string(t.Body())); {
		case kind == "rejected":
			settlements = append(settlements, client.Reject(t.Receipt(), "chaos"))
		case kind == "failing" && d.store != "safe-template":
			settlements = append(settlements, client.Nack(t.Receipt(), 0, "chaos"))
		default:
			d.release(string(t.Body()))
			settlements = append(settlements, client.Ack(t.Receipt()))
		}
	}
	l.step()
	return except(failure(l.c.Settle(l.ctx, d.store, "work", settlements...)), unsettled...)
}

// purge makes room in a store with a retention. It deletes only the messages that it has just read.
func (d *deposits) purge(l *life) error {
	list, err := browse(l.ctx, l.c, d.store)
	if err != nil || len(list) == 0 {
		return except(err, client.ErrEpochChanged, client.ErrSuspended)
	}
	for _, m := range list {
		d.release(m.body)
	}
	return except(failure(admin.New(l.c).PurgeStore(l.ctx, d.store, list[len(list)-1].id)), client.ErrSuspended)
}

// judge checks that each confirmed message is in one of the places, unless a client has released it.
func (d *deposits) judge(a *audit, places ...[]stored) {
	has := maps.Clone(d.released.value)
	for _, list := range places {
		for _, m := range list {
			d.saw(0, []byte(m.body))
			has[m.body] = true
		}
	}
	if text := lacking(d.confirmed(a.before), func(w write) bool { return has[w.body] }); text != "" {
		a.violate(noSilentLoss, "store %s has deleted %s", d.store, text)
	}
}

// builtinLetters returns the letters from a store in all built-in stores. Each cluster and class that it has been in has one.
func (a *audit) builtinLetters(from string) (list []stored) {
	def, _, err := newest(a.ctx, admin.New(a.c))
	if err != nil {
		a.err = cmp.Or(a.err, err)
		return nil
	}
	for store := range def.LetterStores() {
		if !realm.IsBuiltinLetters(store) {
			continue
		}
		for letter, err := range a.c.Admin().DeadLetters(a.ctx, store, client.Letters{Store: from, Content: true}) {
			if err != nil {
				a.err = cmp.Or(a.err, err)
				return nil
			}
			a.count("defaults: letters")
			list = append(list, stored{id: letter.OriginID, body: string(letter.Message.Body)})
		}
	}
	return list
}

// putIntoBothMaps gives one key a value in each map, and reads both. The value is the name of its map.
func putIntoBothMaps(l *life) error {
	stock, err1 := l.c.Map(l.ctx, "safe-maps", "stock")
	price, err2 := l.c.Map(l.ctx, "safe-maps", "price")
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	if _, err := l.c.Tx().Put(stock, "tin", []byte("stock")).Put(price, "tin", []byte("price")).Commit(l.ctx); err != nil {
		return err
	}
	for name, m := range map[string]*client.Map{"stock": stock, "price": price} {
		e, err := m.Get(l.ctx, "tin")
		if err != nil {
			return err
		}
		judgeOwnValue(l.run, name, e.Value)
	}
	l.step()
	return nil
}

func judgeOwnValue(r *run, name string, value []byte) {
	if string(value) != name {
		r.violate(noSilentLoss, "map %s has lost its confirmed value, and has %q", name, value)
	}
}
