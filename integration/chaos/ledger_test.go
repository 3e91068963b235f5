package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// ledger records the writes to one store with their outcomes. The body identifies a write.
type ledger struct {
	run   *run
	store string

	mu     sync.Mutex
	writes map[string]*write
	bodies map[message.ID]string
}

type write struct {
	body      string
	by        string // the publisher
	n         int    // its count of writes
	id        message.ID
	confirmed time.Time // zero: the outcome is unknown, or it was refused
	refused   error
	seen      bool
}

func (r *run) ledger(store string) *ledger {
	return &ledger{run: r, store: store, writes: map[string]*write{}, bodies: map[message.ID]string{}}
}

// begin returns a new message. Its body is what, a space, and a name that no other write has.
func (g *ledger) begin(l *life, what string) *message.Message {
	l.writes++
	return g.beginAs(l.name, l.writes, what)
}

func (g *ledger) beginAs(by string, n int, what string) *message.Message {
	w := &write{body: fmt.Sprintf("%s %s#%d", what, by, n), by: by, n: n}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.writes[w.body] = w
	return &message.Message{Body: []byte(w.body)}
}

// end records the outcome of a write, and returns err. id is 0 if the call returns none.
func (g *ledger) end(m *message.Message, id message.ID, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.writes[string(m.Body)]
	switch {
	case err == nil || errors.Is(err, client.ErrReceiptForgotten) && !errors.Is(err, client.ErrOutcomeUnknown):
		g.run.count("writes confirmed")
		w.confirmed = time.Now()
		g.name(w, id)
	case errors.Is(err, client.ErrOutcomeUnknown):
		g.run.count("writes unknown")
	default:
		g.run.count("writes refused")
		if w.refused = err; w.seen {
			g.run.violate(notInvented, "store %s has %q, which was refused: %v", g.store, w.body, err)
		}
	}
	return err
}

// publish publishes a message of begin.
func (g *ledger) publish(l *life, p *client.Publisher, m *message.Message) error {
	receipt, err := p.Publish(l.ctx, m)
	if err == nil {
		l.step()
	}
	return g.end(m, receipt.ID, err)
}

// publisher returns an actor that publishes a message of next about every d.
func (g *ledger) publisher(d time.Duration, next func(*life) *message.Message) func(*life) error {
	return func(l *life) error {
		p, err := l.c.Publisher(l.ctx, g.store)
		for err == nil && l.every(d) {
			err = g.publish(l, p, next(l))
		}
		return err
	}
}

// saw records that the store has a message. id is 0 if a message of this store may get another one.
func (g *ledger) saw(id message.ID, body []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.writes[string(body)]
	switch {
	case w == nil:
		g.run.violate(notInvented, "store %s has %q as %v, which no client has sent", g.store, body, id)
		return
	case w.refused != nil:
		g.run.violate(notInvented, "store %s has %q as %v, which was refused: %v", g.store, body, id, w.refused)
	}
	w.seen = true
	g.name(w, id)
}

// sawInOldSite is saw for a message that a promotion may have lost before its confirmation. The new site may
// have given it another id, but no other message has this one.
func (g *ledger) sawInOldSite(id message.ID, body []byte) {
	g.saw(0, body)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.name(&write{body: string(body)}, id)
}

func (g *ledger) name(w *write, id message.ID) {
	if id == 0 {
		return
	}
	if w.id != 0 && w.id != id {
		g.run.violate(storedOnce, "store %s has %q as %v and as %v", g.store, w.body, w.id, id)
		return
	}
	if other, ok := g.bodies[id]; ok && other != w.body {
		g.run.violate(uniqueIDs, "store %s has given the id %v to %q and to %q", g.store, id, other, w.body)
	}
	w.id, g.bodies[id] = id, w.body
}

// confirmed returns the writes that were confirmed before a moment, by id.
func (g *ledger) confirmed(before time.Time) (list []write) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range g.writes {
		if !w.confirmed.IsZero() && w.confirmed.Before(before) {
			list = append(list, *w)
		}
	}
	slices.SortFunc(list, func(a, b write) int { return cmp.Compare(a.id, b.id) })
	return list
}

// audit reads the stores of a realm in which no client works.
type audit struct {
	*run
	ctx      context.Context
	c        *client.Client
	servers  []*harness.Node
	where    string
	before   time.Time // the stores must have what was confirmed before
	restored bool
	err      error // the first failed read; what the audit finds afterwards does not count
}

// stored is a message in a store.
type stored struct {
	id        message.ID
	key, body string
}

func (r *run) audit(f *harness.Fleet, where string, before time.Time, restored bool) {
	ctx, cancel := context.WithTimeout(r.ctx, r.patience)
	defer cancel()
	a := &audit{run: r, ctx: ctx, c: r.connect(f), servers: f.Nodes, where: where, before: before, restored: restored}
	a.archive(r.witness)
	for _, checks := range r.checks {
		if checks.audit != nil {
			checks.audit(a)
		}
	}
	if a.err != nil {
		r.violate(clientsContinue, "the audit of %s fails: %v", where, a.err)
	}
}

func (a *audit) violate(of invariant, format string, args ...any) {
	if of == noLoss && a.restored {
		of = backupIsComplete
	}
	if a.err == nil {
		a.run.violate(of, "in %s: %s", a.where, fmt.Sprintf(format, args...))
	}
}

func browse(ctx context.Context, c *client.Client, store string, opts ...client.BrowseOption) (list []stored, err error) {
	for s, err := range c.Browse(ctx, store, opts...) {
		if err != nil {
			return nil, fmt.Errorf("browse %s: %w", store, err)
		}
		m, err := s.Message()
		if err != nil {
			return nil, err
		}
		list = append(list, stored{s.ID(), m.Key, string(m.Body)})
	}
	return list, nil
}

func (a *audit) browse(store string, opts ...client.BrowseOption) []stored {
	list, err := browse(a.ctx, a.c, store, opts...)
	a.err = cmp.Or(a.err, err)
	return list
}

// archive returns the messages of a store that keeps all of them, and compares them with its ledger.
func (a *audit) archive(g *ledger) []stored { return a.compare(g, a.browse(g.store)) }

// compare compares messages with a ledger, and returns them.
func (a *audit) compare(g *ledger, list []stored) []stored {
	has := map[string]bool{}
	for _, m := range list {
		g.saw(m.id, []byte(m.body))
		has[m.body] = true
	}
	confirmed, newest := g.confirmed(a.before), map[string]write{}
	for _, w := range confirmed {
		if before := newest[w.by]; w.id != 0 && before.n > w.n {
			a.violate(publisherOrder, "store %s has %q as %v, and %q as %v", g.store, before.body, before.id, w.body, w.id)
		} else if w.id != 0 {
			newest[w.by] = w
		}
	}
	if text := lacking(confirmed, func(w write) bool { return has[w.body] }); text != "" {
		a.violate(noLoss, "store %s lacks %s", g.store, text)
	}
	return list
}

// delivers checks that a durable has delivered each confirmed message of a ledger that it wants, or still has it.
func (a *audit) delivers(store, durable string, g *ledger, wants func(body string) bool, delivered *guarded[map[string]bool]) {
	has := maps.Clone(delivered.value)
	for _, m := range a.browse(store, client.OfDurable(durable)) {
		has[m.body] = true
	}
	if text := lacking(g.confirmed(a.before), func(w write) bool { return has[w.body] || !wants(w.body) }); text != "" {
		a.violate(noLoss, "durable %s of store %s has not delivered %s", durable, store, text)
	}
}

// bodies returns the bodies for which keep reports true.
func bodies(list []stored, keep func(body string) bool) (kept []string) {
	for _, m := range list {
		if keep(m.body) {
			kept = append(kept, m.body)
		}
	}
	return kept
}

// difference describes the first difference of two lists. It returns "" if they are equal.
func difference(got, want []string) string {
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	if i == len(got) && i == len(want) {
		return ""
	}
	return fmt.Sprintf("%d messages instead of %d; after %d equal ones come %q instead of %q",
		len(got), len(want), i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
}

// lacking describes the writes for which has reports false. It returns "" if there are none.
func lacking(confirmed []write, has func(write) bool) string {
	lost := slices.DeleteFunc(slices.Clone(confirmed), has)
	if len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d confirmed messages; the first is %v %q, confirmed at %s",
		len(lost), len(confirmed), lost[0].id, lost[0].body, lost[0].confirmed.Format("15:04:05.000"))
}

// testify publishes n messages to the store of a ledger. Their bodies begin with its name.
func (u *turn) testify(ctx context.Context, g *ledger, p *client.Publisher, n int) error {
	by := fmt.Sprintf("%s.%d", u.name, time.Now().UnixNano())
	var sent []*message.Message
	var futures []client.Future
	for i := range n {
		sent = append(sent, g.beginAs(by, i, g.store))
		futures = append(futures, p.PublishAsync(ctx, sent[i]))
	}
	var first error
	for i, f := range futures {
		receipt, err := f.Wait(ctx)
		first = cmp.Or(first, g.end(sent[i], receipt.ID, err))
	}
	return first
}
