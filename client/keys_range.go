package client

import (
	"context"
	"errors"
	"io"
	"iter"
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

type readOption func(*readConfig)

func (f readOption) applyRead(c *readConfig) { f(c) }

// FromKey makes Range begin with a key, or with the next one if there is no such key. To begin behind a key,
// append "\x00" to it.
func FromKey(key string) ReadOption { return readOption(func(c *readConfig) { c.from = key }) }

// MaxKeys ends Range after some keys. 0 means no limit.
func MaxKeys(n int) ReadOption { return readOption(func(c *readConfig) { c.limit = n }) }

// MaxValueBytes ends Range with the key at which the values have reached a size together. 0 means no limit.
func MaxValueBytes(n int) ReadOption { return readOption(func(c *readConfig) { c.bytes = n }) }

// Buffered makes Range read all keys before it yields the first. So it never fails after that.
func Buffered() ReadOption { return readOption(func(c *readConfig) { c.buffered = true }) }

// earlyKeys is how many keys of a long range the program gets before the others have arrived.
const earlyKeys = 16

// Range yields the keys that begin with a prefix, all of them if it is empty, in order and as they were at one
// moment. The loop may change the map. Range holds the keys in memory; FromKey and MaxKeys read a page of them.
//
// The first 16 keys of a long range come at once, and the others when all have arrived. Range never mixes two
// moments. So the error is ErrCompacted if the server fails in between, and both one of the first keys and one of
// the others have changed. Read the range again then, or use Buffered.
func (m *Map) Range(ctx context.Context, prefix string, opts ...ReadOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		r := ranging{m: m, prefix: prefix, early: make(chan Entry, earlyKeys)}
		ctx, cancel := route.Until(ctx, m.c.ctx)
		var reading sync.WaitGroup
		defer reading.Wait()
		defer cancel()
		var err error
		reading.Go(func() { // beside the loop, so that a slow loop does not keep the server
			defer close(r.early)
			err = r.run(ctx, opts)
		})
		for e := range r.early {
			if !yield(e, nil) {
				return
			}
		}
		failed := err != nil && !errors.Is(err, errEnough)
		if failed && (r.buffered || !isLost(err)) { // the keys before a lost one are of the right moment
			r.rest = nil
		}
		for _, e := range r.rest {
			if !yield(e, nil) {
				return
			}
		}
		if failed {
			yield(Entry{}, clienterr.During(err, "read map %s", m.opened.GetDurable()))
		}
	}
}

// ranging is one call of Range. After a stream has broken, it can keep to one moment in two ways. If none of the
// remaining keys has changed, a server continues at the old moment. Otherwise the call begins again at a new moment,
// and skips the keys that it has yielded. That fails if one of these has changed.
type ranging struct {
	readConfig
	m      *Map
	prefix string
	early  chan Entry // the yielded keys
	rest   []Entry    // that the present stream has brought behind them

	yielded   keyTally
	moment    *perdurepb.KeysOpened // at which the yielded keys were so
	continues bool                  // the next stream asks for that moment
	passed    keyTally              // by the present stream, or before it if it continues
}

// keyTally identifies the first keys of a range. Within one lineage, an id stands for a key and its value.
type keyTally struct {
	count int
	bytes int // of the values
	last  string
	hash  uint64 // of the ids
}

func (t *keyTally) add(v *perdurepb.KeyedValue) {
	h := (t.hash ^ v.GetId()) * 0x9e3779b97f4a7c15
	t.count, t.last, t.hash = t.count+1, v.GetKey(), h^h>>32
	t.bytes += len(v.GetBody()) + len(v.GetMessage())
}

// same ignores the sizes, because servers may encode a value differently.
func (t keyTally) same(o keyTally) bool {
	return t.count == o.count && t.last == o.last && t.hash == o.hash
}

func (r *ranging) run(ctx context.Context, opts []ReadOption) (err error) {
	if r.readConfig, err = readOptions(opts); err != nil {
		return err
	}
	if r.limit < 0 {
		return clienterr.Refusal(ErrInvalidArgument, nil, "a limit of %d keys: it cannot be negative", r.limit)
	}
	if err := checkKeys(r.prefix, r.from); err != nil {
		return err
	}
	stream := route.Resumable[*keysLink]{Target: r.m.c.router.LeaderOf(r.m.endpoint), Life: ctx, Open: r.openLink, Serve: r.serve}
	stream.Member = r.stale > 0
	return stream.Read()
}

// openLink opens a stream at one server.
func (r *ranging) openLink(ctx context.Context, to *route.Link) (*keysLink, error) {
	ask := &perdurepb.WatchKeysRequest{
		Durable: r.m.opened.GetDurable(), Prefix: r.prefix, Once: true, StaleMs: r.stale, Ordered: true, From: r.from, Limit: uint64(r.limit),
	}
	if r.passed = (keyTally{}); r.continues {
		r.passed, ask.From, ask.Limit = r.yielded, r.yielded.last+"\x00", uint64(max(0, r.limit-r.yielded.count))
		ask.DurableId, ask.Lineage, ask.UntilId = r.moment.GetDurableId(), r.moment.GetLineage(), r.moment.GetLastId()
	}
	l, err := watchKeys(ctx, to, ask)
	return l, r.again(ctx, err)
}

// again marks the errors after which the call begins at a new moment.
func (r *ranging) again(ctx context.Context, err error) error {
	if errors.Is(err, ErrCompacted) || errors.Is(err, ErrEpochChanged) || r.m.recreates(ctx, err) {
		r.continues = false
		return route.Reopen(err)
	}
	return err
}

// serve takes the keys of one stream.
func (r *ranging) serve(l *keysLink) error {
	defer l.End()
	r.rest = nil
	for whole := false; !whole; {
		frame, err := l.next()
		if errors.Is(err, io.EOF) {
			return &Error{Reason: "UNAVAILABLE", Retryable: true, Message: "the server ended the stream early"}
		}
		if err != nil {
			return r.again(l.Ctx, l.Reason(err))
		}
		for _, v := range frame.GetValues() {
			if err := r.pass(l, v, !r.buffered && !frame.GetPresent()); err != nil {
				return err
			}
		}
		whole = frame.GetPresent()
	}
	if r.passed.count < r.yielded.count {
		return r.changed()
	}
	return nil
}

// pass takes the next key of a stream, unless the program has it already. early allows to yield it at once.
func (r *ranging) pass(l *keysLink, v *perdurepb.KeyedValue, early bool) error {
	if r.passed.add(v); r.passed.count <= r.yielded.count {
		if r.passed.count == r.yielded.count && (!r.passed.same(r.yielded) || l.opened.GetLineage() != r.moment.GetLineage()) {
			return r.changed()
		}
		return nil
	}
	e := r.m.entry(v.GetKey(), v, l.opened.GetLineage())
	if early && r.passed.count <= earlyKeys {
		r.yielded, r.moment, r.continues = r.passed, l.opened, true
		r.early <- e
	} else {
		r.rest = append(r.rest, e)
	}
	if r.passed.count == r.limit || r.bytes > 0 && r.passed.bytes >= r.bytes {
		return errEnough
	}
	return nil
}

func (r *ranging) changed() error {
	return clienterr.Refusal(ErrCompacted, nil, "no server can continue after key %q, because too much has changed since the range began; read it again",
		r.yielded.last)
}
