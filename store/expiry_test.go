package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// late is how much later than its time something may happen.
const late = int64(time.Second) / 2

// timedMessage is what the model knows of a message.
type timedMessage struct {
	expires, from int64             // by the time of the test; 0 is never and at once
	held          map[uint64]int64  // by durable: not delivered before
	gone          map[uint64]bool   // acknowledged
	failed        map[uint64]uint32 // deliveries
}

// timedRig compares times to live, delays and back-off with a model, which keeps times for
// each message.
type timedRig struct {
	*rig
	rng      *rand.Rand
	disk     disk
	session  uint64
	sequence uint64
	messages map[message.ID]*timedMessage
	backoff  []int64
}

func (r *timedRig) publish() {
	r.t.Helper()
	var b message.Builder
	var list []*timedMessage
	for range 1 + r.rng.IntN(20) {
		m, known := &message.Message{Body: []byte("x")}, &timedMessage{held: map[uint64]int64{}, gone: map[uint64]bool{}, failed: map[uint64]uint32{}}
		if r.rng.IntN(3) == 0 {
			m.TTL = time.Duration(1 + r.rng.Int64N(20e9))
			known.expires = r.now + int64(m.TTL)
		}
		if r.rng.IntN(3) == 0 {
			known.from = r.now + r.rng.Int64N(20e9) - 5e9
			m.DeliverAt = time.Unix(0, known.from)
		}
		if err := b.Add(m); err != nil {
			r.t.Fatal(err)
		}
		list = append(list, known)
	}
	r.sequence++
	c := AppendPublishMoreHeader(nil, 1, r.session, 1, r.sequence)
	first := r.want(OK, append(c, b.AppendTo(nil, message.Options{})...)).First
	for i, known := range list {
		r.messages[first+message.ID(i)] = known
	}
}

func (r *timedRig) settle(d uint64) {
	first := message.ID(1 + r.rng.IntN(len(r.messages)))
	last := first + message.ID(r.rng.IntN(10))
	switch r.rng.IntN(3) {
	case 0:
		r.want(OK, AppendSettle(nil, d, []Range{{first, last}}))
		for id := first; id <= last; id++ {
			if m := r.messages[id]; m != nil {
				m.gone[d] = true
			}
		}
	default:
		delay := int64(0)
		if r.rng.IntN(2) == 0 {
			delay = 1 + r.rng.Int64N(10e9)
		}
		waits := map[message.ID]bool{} // so it was not delivered again, and its time stays
		for id := first; id <= last; id++ {
			waits[id] = r.m.byID[d].extend().held.set.Contains(id)
		}
		r.want(OK, AppendHold(nil, d, delay, []Range{{first, last}}))
		for id := first; id <= last; id++ {
			if m := r.messages[id]; m != nil && r.durable(d).Pending().Contains(id) {
				m.failed[d]++
				wait := max(delay, r.backoff[min(int(m.failed[d]), len(r.backoff))-1])
				if !waits[id] {
					m.held[d] = r.now + wait
				}
			}
		}
	}
}

func (r *timedRig) compare(d uint64) error {
	v := r.durable(d)
	due := map[message.ID]bool{}
	for id, n, ok := v.NextDue(0, ^message.ID(0)); ok; id, n, ok = v.NextDue(id+message.ID(n), ^message.ID(0)) {
		for k := range message.ID(n) {
			due[id+k] = true
		}
	}
	b := v.Backlog()
	if want := v.Pending().Len() - uint64(len(due)); b.Delayed != want || b.First != 0 && !due[b.First] || (len(due) > 0) != (b.First != 0 || b.Since != 0) {
		return fmt.Errorf("the backlog is %+v; %d messages wait, and %d are due", b, want, len(due))
	}
	for id, m := range r.messages {
		pending := v.Pending().Contains(id)
		switch {
		case m.gone[d] && pending:
			return fmt.Errorf("%v was acknowledged and is pending", id)
		case m.gone[d]:
			continue
		case m.expires != 0 && r.now > m.expires+late && pending:
			return fmt.Errorf("%v is pending %v after its end", id, time.Duration(r.now-m.expires))
		case (m.expires == 0 || r.now < m.expires) && !pending:
			return fmt.Errorf("%v is gone", id)
		case !pending && due[id]:
			return fmt.Errorf("%v is delivered and not pending", id)
		}
		if from := max(m.from, m.held[d]); pending && r.now < from && due[id] {
			return fmt.Errorf("%v is delivered %v too early", id, time.Duration(from-r.now))
		} else if pending && r.now > from+late && !due[id] {
			return fmt.Errorf("%v is not delivered %v after its time", id, time.Duration(r.now-from))
		}
	}
	return nil
}

func TestTimesAgreeWithModel(t *testing.T) {
	for seed := range uint64(30) {
		r := &timedRig{rig: newRig(t), rng: rand.New(rand.NewPCG(seed, 1)), disk: disk{}, messages: map[message.ID]*timedMessage{}, backoff: []int64{1e9, 3e9, 7e9}}
		r.session = r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, Backoff: r.backoff}, {Durable: 11, Backoff: r.backoff}}}, standard(10, "a"), standard(11, "b"))
		for step := range 150 {
			if seed%2 == 1 && step == 30 {
				r.want(OK, AppendRaise(nil, LevelCalendar))
			}
			switch r.rng.IntN(8) {
			case 0, 1:
				r.publish()
			case 2, 3:
				if len(r.messages) > 0 {
					r.settle(10 + uint64(r.rng.IntN(2)))
				}
			case 4: // another leader, after a while
				r.now += r.rng.Int64N(2e9)
				r.term++
				r.want(OK, AppendTick(nil, nil))
			case 5:
				r.disk.save(t, r.m)
				hash := r.m.Hash()
				r.m = r.disk.load(t, r.index)
				if r.m.Hash() != hash || r.disk.hash() != hash {
					t.Fatalf("seed %d, step %d: the state changes with a restart", seed, step)
				}
				r.term++ // a restarted replica leads in a later term
				r.want(OK, AppendTick(nil, nil))
			default:
				r.pass(time.Duration(r.rng.Int64N(3e9)))
			}
			r.pass(0)
			if err := r.m.Check(); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
			for _, d := range []uint64{10, 11} {
				if err := r.compare(d); err != nil {
					t.Fatalf("seed %d, step %d, durable %d: %v", seed, step, d, err)
				}
			}
		}
	}
}

// A message whose delivery failed is delivered again when the back-off is over, also by the next
// leader.
func TestHeldMessages(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, Backoff: []int64{1e9, 5e9}}}}, standard(10, "a"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	due := func() (ids []message.ID) {
		for id, _, ok := r.durable(10).NextDue(0, ^message.ID(0)); ok; id, _, ok = r.durable(10).NextDue(id+1, ^message.ID(0)) {
			ids = append(ids, id)
		}
		return ids
	}
	hold := func(delay int64, id message.ID) { r.want(OK, AppendHold(nil, 10, delay, []Range{{id, id}})) }
	hold(0, 2)
	if got := due(); !slices.Equal(got, []message.ID{1, 3}) {
		t.Fatalf("due are %v after a failure", got)
	}
	r.pass(1500 * time.Millisecond)
	if got, ripe := due(), r.m.Events().Ripe; len(got) != 3 || len(ripe) != 1 || ripe[0] != (Lost{10, Range{2, 2}}) {
		t.Fatalf("due are %v after the back-off, ripe %v", got, ripe)
	}
	hold(0, 2)
	hold(int64(time.Minute), 1)
	r.now += 2e9
	r.term++
	r.pass(2 * time.Second)
	if got := due(); !slices.Equal(got, []message.ID{3}) {
		t.Fatalf("due are %v after a change of leader", got)
	}
	r.pass(1500 * time.Millisecond)
	if got := due(); !slices.Equal(got, []message.ID{2, 3}) {
		t.Fatalf("due are %v after the second back-off", got)
	}
	if ended, _ := r.durable(10).Counts(2); ended != 2 {
		t.Errorf("%d failed deliveries, want 2", ended)
	}
}

// A million messages with one time to live need few runs, and those that were acknowledged long
// before their time need none.
func TestCalendarStaysSmall(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{}, standard(10, "a"))
	batch := func(ttl func(i int) time.Duration) []byte {
		var b message.Builder
		for i := range 1000 {
			if err := b.Add(&message.Message{TTL: ttl(i)}); err != nil {
				t.Fatal(err)
			}
		}
		return b.AppendTo(nil, message.Options{})
	}
	one := batch(func(int) time.Duration { return time.Hour })
	two := batch(func(i int) time.Duration { return time.Duration(1+i%2) * time.Hour })
	apply := func(c []byte) Result { // without the checks of the rig, which look at every message
		r.index++
		r.now += 1e6
		out, err := r.m.Apply(r.index, r.term, r.now, [][]byte{c}, []uint32{100}, nil)
		if err != nil || out[0].Code != OK {
			t.Fatal(out, err)
		}
		return out[0]
	}
	sequence := uint64(0)
	publish := func(b []byte) Result {
		sequence++
		return apply(append(AppendPublishMoreHeader(nil, 1, x, 1, sequence), b...))
	}
	for range 1000 {
		publish(one)
	}
	if n := r.m.stores[0].ext.expiry.Len(); n > 10 {
		t.Errorf("%d runs for a million messages", n)
	}
	for range 100 {
		p := publish(two)
		apply(AppendSettle(nil, 10, []Range{{1, p.First + 999}}))
	}
	if n := r.m.stores[0].ext.expiry.Len(); n > 10_000 {
		t.Errorf("%d runs for messages that are settled", n)
	}
}

// A replica that starts or loads a state while the cluster is suspended finds what is due after it.
func TestResumeFindsWhatIsDue(t *testing.T) {
	r := newRig(t)
	x := r.deploy(&statepb.Store{}, standard(10, "a"))
	var b message.Builder
	if err := b.Add(&message.Message{DeliverAt: time.Unix(0, r.now+int64(time.Minute))}); err != nil {
		t.Fatal(err)
	}
	r.want(OK, append(AppendPublishMoreHeader(nil, 1, x, 1, 1), b.AppendTo(nil, message.Options{})...))
	r.want(OK, AppendSuspend(nil, 0))
	saved := disk{}
	saved.save(t, r.m)
	r.m = saved.load(t, r.index)
	r.term++
	r.want(OK, AppendTick(nil, nil))
	r.want(OK, AppendResume(nil))
	r.pass(2 * time.Minute)
	if _, _, ok := r.durable(10).NextDue(0, ^message.ID(0)); !ok {
		t.Error("a delayed message is not delivered after its time")
	}
}
