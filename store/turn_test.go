package store

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// unchecked applies a command without the checks of the rig, which look at every message.
func (r *rig) unchecked(c []byte) Result {
	r.t.Helper()
	r.index++
	r.now += 1e6
	out, err := r.m.Apply(r.index, r.term, r.now, [][]byte{c}, []uint32{100}, nil)
	if err != nil || out[0].Code != OK {
		r.t.Fatal(out, err)
	}
	return out[0]
}

// flood publishes batches of so many messages to store 1, and returns the last command.
func (r *rig) flood(batches, each int, fill func(i int, m *message.Message)) (command []byte) {
	r.t.Helper()
	for n := range batches {
		var b message.Builder
		for i := range each {
			var m message.Message
			fill(n*each+i, &m)
			if err := b.Add(&m); err != nil {
				r.t.Fatal(err)
			}
		}
		command = b.AppendTo(AppendPublishMoreHeader(nil, 1, 0, 1, 1), message.Options{})
		r.unchecked(command)
	}
	return command
}

func ownKey(i int, m *message.Message) { m.Key = fmt.Sprint("key-", i) }

// changedPages makes a checkpoint, and returns how many pages of a kind it has written and deleted.
func (r *rig) changedPages(kind byte) (written, deleted int) {
	r.m.Changed(func(key, value []byte) {
		if key[0] == kind && value != nil {
			written++
		} else if key[0] == kind {
			deleted++
		}
	})
	return written, deleted
}

// A checkpoint neither encodes nor copies the keys of a map, and hashes few of them. Its pages stay
// as they are while the map changes.
func TestCheckpointSharesTheKeys(t *testing.T) {
	r := newRig(t)
	r.define(&statepb.Store{}, &statepb.StoreRules{}, keyedDurable(10, "map", durable.KindMap))
	r.flood(40, 500, ownKey)
	table := r.durable(10).table()
	if n := table.track.Unhashed(); n > maxUnhashed {
		t.Errorf("%d pages wait for their hash", n)
	}
	var pages, copies [][]byte
	saved := disk{}
	r.m.Changed(func(key, value []byte) {
		saved[string(key)] = value
		if kind, _, page, _ := durable.ParseKey(key); kind == pageTable {
			if &value[0] != &table.node(page).page[0] {
				t.Fatalf("page %d is a copy", page)
			}
			pages, copies = append(pages, value), append(copies, bytes.Clone(value))
		}
	})
	if len(pages) <= maxUnhashed || saved.hash() != r.m.Hash() {
		t.Fatalf("%d pages hash to %x, the state to %x", len(pages), saved.hash(), r.m.Hash())
	}
	r.flood(4, 500, func(i int, m *message.Message) { ownKey(19_000+i, m) })
	r.unchecked(AppendPurge(nil, &statepb.Purge{Store: 1, Last: 12_000}))
	if !bytes.Equal(bytes.Join(pages, nil), bytes.Join(copies, nil)) {
		t.Error("the pages of a checkpoint have changed")
	}
	if saved.save(t, r.m); saved.load(t, r.index).Hash() != r.m.Hash() {
		t.Error("the next checkpoint has another state")
	}
}

// Messages with different times share pages, and these go when the messages are gone.
func TestCalendarsHaveFewPages(t *testing.T) {
	const n = 100 * 128
	for _, kind := range []byte{pageExpiry, pageTimed} {
		r := newRig(t)
		r.deploy(&statepb.Store{}, standard(10, "a"))
		r.want(OK, AppendRaise(nil, LevelCalendar))
		r.flood(n/100, 100, func(i int, m *message.Message) {
			wait := time.Duration(1+i*7919%n) * time.Minute
			m.TTL, m.DeliverAt = 2*wait, time.Unix(0, r.now).Add(wait)
		})
		if written, _ := r.changedPages(kind); written != 100 {
			t.Errorf("kind %d: %d pages for %d messages", kind, written, n)
		}
		r.want(OK, AppendSettle(nil, 10, []Range{{1, 999}, {1001, n}}))
		if written, deleted := r.changedPages(kind); written != 0 || deleted != 99 {
			t.Errorf("kind %d: with one message left, %d pages are written and %d deleted", kind, written, deleted)
		}
		if _, _, due := r.durable(10).NextDue(0, n); due {
			t.Error("the last message does not wait any more")
		}
		r.want(OK, AppendSettle(nil, 10, []Range{{1, n}}))
		if x := r.m.store(1).ext; x.expiry.Len()+x.delayed.Len() != 0 || x.delayed.set.Len() != 0 {
			t.Errorf("%d and %d runs are left, and %d ids wait", x.expiry.Len(), x.delayed.Len(), x.delayed.set.Len())
		}
	}
}

// A durable gets only the runs in which it has messages, in the order of their times.
func TestDurablesGetOnlyTheirRuns(t *testing.T) {
	const n = 200
	r := newRig(t)
	var list []*statepb.Durable
	var runs []Range
	for i := range n {
		d := standard(uint64(10+i), fmt.Sprint("d", i))
		d.Matcher = fmt.Sprintf(`{"to":%d}`, i)
		list = append(list, d)
		runs = append(runs, Range{First: message.ID(2*(n-i) - 1), Last: message.ID(2 * (n - i))})
	}
	r.deploy(&statepb.Store{}, list...)
	r.flood(2, n, func(i int, m *message.Message) { m.SetInt("to", int64(i%n)) })
	calls := 0
	err := r.m.share(r.m.store(1), runs, func(d *durableState, got Range) error {
		if id := message.ID(1 + calls/2 + (1-calls%2)*n); d.id != uint64(10+calls/2) || id < got.First || id > got.Last {
			return fmt.Errorf("call %d gives durable %d the run %v", calls, d.id, got)
		}
		calls++
		return nil
	})
	if err != nil || calls != 2*n {
		t.Errorf("%d calls for %d messages: %v", calls, 2*n, err)
	}
}

// An Advance counts durables and keys as work. Below the level it does everything.
func TestAdvanceIsBounded(t *testing.T) {
	var many []*statepb.Durable
	for i := range 400 {
		many = append(many, standard(uint64(10+i), fmt.Sprint("d", i)))
	}
	maps := []*statepb.Durable{keyedDurable(10, "map", durable.KindMap)}
	twoTTLs := func(i int, m *message.Message) { m.TTL = time.Duration(1+i%2) * time.Second }
	for name, c := range map[string]struct {
		level    Level
		durables []*statepb.Durable
		rules    []*statepb.Rules
		batches  int
		fill     func(int, *message.Message)
		gone     uint64 // from one durable in one Advance
	}{
		"durables":        {LevelCalendar, many, nil, 2, twoTTLs, expireWork/101 + 1},
		"below the level": {0, many, nil, 2, twoTTLs, 1000},
		"keys":            {LevelCalendar, maps, nil, 34, func(i int, m *message.Message) { ownKey(i, m); twoTTLs(i, m) }, expireWork / 2},
		"message_ttl":     {LevelCalendar, maps, []*statepb.Rules{{Durable: 10, MessageTtl: 1e9}}, 34, ownKey, 33 * 500},
	} {
		r := newRig(t)
		r.define(&statepb.Store{}, &statepb.StoreRules{Durables: c.rules}, c.durables...)
		if c.level > 0 {
			r.unchecked(AppendRaise(nil, c.level))
		}
		r.flood(c.batches, 500, c.fill)
		r.now += 10e9
		r.unchecked(AppendAdvance(nil, nil))
		wait, more := r.m.Due()
		if gone := r.durable(10).Dropped(Expired); gone != c.gone || c.level > 0 && (!more || wait > 0) {
			t.Errorf("%s: %d messages have expired, want %d; more: %v in %d ns", name, gone, c.gone, more, wait)
		}
	}
}

// The pieces of a purge are small, and together they are the whole.
func TestPurgeInPieces(t *testing.T) {
	for name, c := range map[string]struct {
		durable       *statepb.Durable
		batches, each int
		purge         *statepb.Purge
		most, all     uint64
	}{
		"single messages": {standard(10, "a"), pieceWork + 1000, 1, &statepb.Purge{Store: 1}, pieceWork, pieceWork + 1000},
		"keys":            {keyedDurable(10, "a", durable.KindMap), 4, 500, &statepb.Purge{Durable: 10, Last: 1500}, pieceWork / keyWork, 1500},
	} {
		r := newRig(t)
		r.define(&statepb.Store{}, &statepb.StoreRules{}, c.durable)
		if c.each > 1 {
			r.flood(c.batches, c.each, ownKey)
		} else {
			one := r.flood(1, 1, ownKey)
			for range c.batches - 1 {
				r.unchecked(one)
			}
		}
		last, ok := r.m.PurgePiece(c.purge)
		first := r.unchecked(AppendPurge(nil, &statepb.Purge{Store: c.purge.Store, Durable: c.purge.Durable, Last: last})).Last
		_, again := r.m.PurgePiece(c.purge)
		if rest := r.unchecked(AppendPurge(nil, c.purge)).Last; !ok || again || first > c.most || first+rest != c.all {
			t.Errorf("%s: pieces of %d and %d messages (%v, %v), want at most %d of %d", name, first, rest, ok, again, c.most, c.all)
		}
	}
}

// BenchmarkLongTurns measures the turns that grow with a million keys or single messages.
func BenchmarkLongTurns(b *testing.B) {
	for range b.N {
		r := newRig(b)
		timed := func(name string, f func()) {
			began := time.Now()
			f()
			b.ReportMetric(time.Since(began).Seconds()*1e3, "ms/"+name)
		}
		r.define(&statepb.Store{}, &statepb.StoreRules{}, keyedDurable(10, "map", durable.KindMap))
		r.flood(2000, 500, ownKey)
		timed("checkpoint", func() { r.m.Changed(func(_, _ []byte) {}) })
		last, _ := r.m.PurgePiece(&statepb.Purge{Store: 1})
		timed("purge-keys", func() { r.unchecked(AppendPurge(nil, &statepb.Purge{Store: 1, Last: last})) })

		r = newRig(b)
		r.deploy(&statepb.Store{}, standard(10, "a"))
		one := r.flood(1, 1, ownKey)
		for range 1_000_000 {
			r.unchecked(one)
		}
		last, _ = r.m.PurgePiece(&statepb.Purge{Store: 1})
		timed("purge-singles", func() { r.unchecked(AppendPurge(nil, &statepb.Purge{Store: 1, Last: last})) })
		timed("delete-store", func() { r.unchecked(AppendDeploy(nil, &statepb.Deploy{Revision: 2})) })
	}
}
