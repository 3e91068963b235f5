package store

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// churnLoader has a store whose messages die in every order.
func churnLoader(t testing.TB, seed uint64) *loader {
	l := newLoader(t, seed)
	s := &statepb.Store{Id: 1, Name: "one", Durables: []*statepb.Durable{standard(10, "all"), keyedDurable(11, "last", durable.KindLastValue)}}
	l.want(OK, AppendDefine(nil, &statepb.Deploy{Revision: 4, Stores: []*statepb.Store{s}}, &statepb.RuleSet{}))
	return l
}

// churn is a machine that is restarted now and then, with its log and the messages that were published.
type churn struct {
	*loader
	truth map[message.ID]string
}

func newChurn(t *testing.T, seed uint64, level Level) *churn {
	c := &churn{churnLoader(t, seed), map[message.ID]string{}}
	c.want(OK, AppendResume(nil))
	if level > 0 {
		c.want(OK, AppendRaise(nil, level))
	}
	return c
}

// textOf describes all that a reader sees of a message.
func textOf(t testing.TB, data []byte, at int) string {
	t.Helper()
	b, err := message.ParseBatch(data)
	if err != nil {
		t.Fatal(err)
	}
	m, err := b.Message(at)
	if err != nil {
		t.Fatal(err)
	}
	var alone message.Builder
	if err := alone.Add(&m); err != nil {
		t.Fatal(err)
	}
	return string(alone.AppendTo(nil, message.Options{}))
}

// publish stores n messages. The first has a rare key, and the others overwrite each other.
func (c *churn) publish(n int, how message.Compression) {
	var b message.Builder
	for i := range n {
		m := message.Message{Key: fmt.Sprint("busy", c.rnd.IntN(4)), TTL: time.Hour, Headers: []message.Header{{Name: "h", Value: "v"}}}
		if i == 0 {
			m.Key = fmt.Sprint("rare", c.rnd.IntN(200))
		}
		for range 25 {
			m.Body = fmt.Appendf(m.Body, "%016x", c.rnd.Uint64())
		}
		if err := b.Add(&m); err != nil {
			c.t.Fatal(err)
		}
	}
	data := b.AppendTo(nil, message.Options{Head: how, Body: how})
	first := c.want(OK, append(AppendPublishMoreHeader(nil, 1, 0, 0, 1), data...)).First
	for i := range n {
		c.truth[first+message.ID(i)] = fmt.Sprint(c.m.time, textOf(c.t, data, i))
	}
}

// plan returns the commands of a sweep.
func (c *churn) plan(gain uint64) (commands [][]byte) {
	for w, more := (Sweep{Before: c.index + 1, Gain: gain}), true; more; {
		var list []Sparse
		var command []byte
		list, more = c.m.Sparse(&w)
		for i := range list {
			var err error
			if command, err = AppendCompact(command, &list[i], c.log[list[i].Index]); err != nil {
				c.t.Fatal(err)
			}
		}
		if command != nil {
			commands = append(commands, command)
		}
	}
	return commands
}

// verify frees the dead entries, compares each pending message with the published one, and returns the
// size of the log.
func (c *churn) verify() (size int) {
	c.t.Helper()
	live := map[uint64][]byte{}
	c.m.Live(0, ^uint64(0), func(i uint64) { live[i], size = c.log[i], size+len(c.log[i]) })
	c.log = live
	found, _ := c.m.Browse(Reading{Store: 1, Until: ^message.ID(0)}, 1000)
	for _, f := range found {
		data, err := f.in(c.log[f.Index])
		if err != nil {
			c.t.Fatal(err)
		}
		for _, at := range f.positions() {
			if id := f.First + message.ID(at); fmt.Sprint(f.Stamp, textOf(c.t, data, at)) != c.truth[id] {
				c.t.Fatalf("message %v has changed", id)
			}
		}
	}
	return size
}

// reloaded returns another machine that has loaded a saved state of c.
func (c *churn) reloaded() (_ *churn, file []byte) {
	file, saved := c.save()
	if _, _, err := statefile.Verify(bytes.NewReader(file), nil); err != nil {
		c.t.Fatal(err)
	}
	to := &churn{churnLoader(c.t, c.rnd.Uint64()), c.truth}
	if to.now = c.now; c.m.level > 0 {
		to.want(OK, AppendRaise(nil, c.m.level))
	}
	_, list := parts(c.t, file, 20)
	to.load(begin(c.rnd.Uint64(), saved, 1), list)
	to.want(OK, AppendResume(nil))
	if a, b := c.m.Totals(), to.m.Totals(); !reflect.DeepEqual(a, b) {
		c.t.Fatalf("%+v is loaded as %+v", a, b)
	}
	return to, file
}

// Commands are planned, and applied after other changes, twice, or too late.
func TestCompactionChangesOnlyPlaces(t *testing.T) {
	for seed := range uint64(4) {
		c, moved := newChurn(t, seed, 1), uint32(0)
		var planned [][]byte
		for range 80 {
			last := c.m.stores[0].last()
			switch c.rnd.IntN(8) {
			case 0, 1:
				c.publish(1+c.rnd.IntN(12), message.Compression(c.rnd.IntN(3)))
			case 2, 3:
				first := 1 + message.ID(c.rnd.Uint64N(uint64(last)+1))
				c.want(OK, AppendSettle(nil, 10, []Range{{first, first + message.ID(c.rnd.IntN(20))}}))
			case 4:
				planned = append(planned, c.plan(c.rnd.Uint64N(2))...)
			case 5, 6:
				if len(planned) > 0 {
					moved += c.compact(planned[max(0, len(planned)-1-c.rnd.IntN(2))])
				}
			case 7:
				if c.rnd.IntN(3) == 0 {
					c, _ = c.reloaded()
					planned = nil
				}
			}
			c.verify()
		}
		if moved == 0 {
			t.Errorf("seed %d has moved nothing", seed)
		}
	}
}

// compact applies a Compact that may be stale, and checks that the content of the state stays.
func (c *churn) compact(command []byte) (moved uint32) {
	list, _ := decodeCompact(command)
	code := Stale
	if slices.ContainsFunc(list, func(r rewritten) bool { b, _ := c.m.Batch(1, r.first); return b.Index == r.entry }) {
		code = OK
	}
	stats := c.m.Stats()
	file, _ := c.save()
	moved = c.want(code, command).Count
	if after := c.m.Stats(); !reflect.DeepEqual(stats, after) {
		c.t.Fatalf("%+v became %+v", stats, after)
	}
	after, _ := c.save()
	if a, b := batchesOf(c.t, file), batchesOf(c.t, after); !reflect.DeepEqual(a, b) {
		c.t.Fatalf("the saved batches %v became %v", a, b)
	}
	return moved
}

// batchesOf returns the records of the batches in a file, without their bytes.
func batchesOf(t testing.TB, file []byte) (list []statefile.Batch) {
	if _, _, err := statefile.Verify(bytes.NewReader(file), func(r statefile.Record) error {
		if b, ok := r.(*statefile.Batch); ok {
			list = append(list, *b)
			list[len(list)-1].Bytes = nil
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return list
}

// sparseChurn returns a machine with about one live message in each of 20 batches.
func sparseChurn(t *testing.T, level Level) (c *churn, live int) {
	c = newChurn(t, 1, level)
	for range 20 {
		c.publish(40, message.CompressNone)
	}
	c.want(OK, AppendSettle(nil, 10, []Range{{1, 800}}))
	return c, int(c.m.Totals()[0].Bytes)
}

func TestCompactionFreesPinnedBytesAndEnds(t *testing.T) {
	c, live := sparseChurn(t, 1)
	one, _ := c.m.Store(1)
	pinned, _ := c.m.Pinned()
	if size := c.verify(); int(pinned) < size-2*live || int(pinned) > size-live || c.m.PinnedBy(one) != pinned {
		t.Errorf("%d of %d bytes are live, %d pinned, %d by the store", live, size, pinned, c.m.PinnedBy(one))
	}
	commands := c.plan(1)
	c.want(OK, AppendSuspend(nil, 0))
	c.want(Suspended, commands[0])
	c.want(OK, AppendResume(nil))
	c.want(Invalid, commands[0][:len(commands[0])-1])
	for _, command := range commands {
		c.want(OK, command)
		c.want(Stale, command)
	}
	if size := c.verify(); size > 3*live/2 {
		t.Errorf("%d live bytes take %d", live, size)
	}
	if pinned, _ := c.m.Pinned(); pinned > 0 || len(c.plan(1)) > 0 {
		t.Errorf("%d bytes are still pinned, or there is more to rewrite", pinned)
	}
}

func TestCompactionNeedsItsLevelAndSparesSealedStores(t *testing.T) {
	c, _ := sparseChurn(t, 0)
	command := c.plan(1)[0]
	c.want(Invalid, command)
	c.want(OK, AppendRaise(nil, 1))
	c.want(OK, AppendSeal(nil, 1, 9))
	if c.want(Stale, command); len(c.plan(0)) > 0 {
		t.Error("a sweep finds batches of a sealed store")
	}
}

// One batch keeps its entry, with the batches of other publishers. A backlog pins nothing.
func TestSparseEntriesOfSmallBatches(t *testing.T) {
	r := newRig(t)
	r.deploy(&statepb.Store{}, standard(10, "all"))
	const entries, each = 2 * sweepWork / 50, 50
	commands, offsets := slices.Repeat([][]byte{AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 1))}, each), make([]uint32, each)
	for i := range offsets {
		offsets[i] = uint32(20 + i*(4+len(commands[0])))
	}
	for range entries {
		r.index++
		if _, err := r.m.Apply(r.index, r.term, r.now, commands, offsets, nil); err != nil {
			t.Fatal(err)
		}
	}
	w := Sweep{Before: r.index + 1, Gain: 1}
	list, more := r.m.Sparse(&w)
	if pinned, _ := r.m.Pinned(); pinned > 0 || len(list) > 0 || !more {
		t.Fatalf("a backlog pins %d bytes; the first step of a sweep finds %d batches, and is not the last: %v", pinned, len(list), more)
	}
	var acks []Range
	for i := range message.ID(entries) {
		acks = append(acks, Range{i*each + 2, i*each + each})
	}
	r.want(OK, AppendSettle(nil, 10, acks))
	if list, _ := r.m.Sparse(&Sweep{Before: w.Before - 1, Gain: 1}); len(list) != entries-1 {
		t.Errorf("a sweep finds %d batches in %d sparse entries", len(list), entries-1)
	}
}

func TestSavedStateHasOnlyLiveMessages(t *testing.T) {
	var files [2][]byte
	for level := range Level(2) {
		c, live := sparseChurn(t, level)
		to, file := c.reloaded()
		if files[level] = file; len(file) > live+4000 {
			t.Errorf("level %d: %d live bytes take %d", level, live, len(file))
		}
		if size := to.verify(); level > 0 && size > 3*live/2 {
			t.Errorf("%d live bytes take %d after a load", live, size)
		}
		for _, b := range batchesOf(t, file) {
			if (b.Kept > 0) != (level > 0) {
				t.Fatalf("level %d has the record %+v", level, b)
			}
		}
	}
	old := churnLoader(t, 1)
	saved, list := parts(t, files[1], 1000)
	old.want(OK, AppendLoadBegin(nil, begin(1, saved, 1)))
	for i := range list {
		if list[i].Section == statefile.SectionBatches {
			old.want(LoadRefused, AppendLoadPart(nil, 1, uint64(i), &list[i]))
			break
		}
		old.want(OK, AppendLoadPart(nil, 1, uint64(i), &list[i]))
	}
}

// The files of the two levels have other bytes in the place of dead messages.
func TestDiffIgnoresDeadMessages(t *testing.T) {
	c, _ := sparseChurn(t, 0)
	blanked, _ := c.save()
	c.want(OK, AppendRaise(nil, 1))
	hollow, _ := c.save()
	if _, err := statefile.Diff(bytes.NewReader(blanked), bytes.NewReader(hollow), 1, func(d statefile.Difference) error {
		return fmt.Errorf("%+v", d)
	}); err != nil {
		t.Error(err)
	}
}
