package forward

import (
	"errors"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The simulator tests the sender under faults (integration/sim, workload links). These tests count its work.

// rig has a source and a destination in one machine.
type rig struct {
	*Sender
	t    testing.TB
	m    *store.Machine
	log  [][]byte
	term uint64
}

const source, destination, reader = 1, 2, 10

func newRig(t testing.TB, limit uint64) *rig {
	r := &rig{Sender: NewSender(source, "hq"), t: t, m: store.New(), term: 1}
	r.apply(store.AppendRaise(nil, store.LevelLinks))
	r.apply(store.AppendDefine(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{
		{Id: source, Name: "shop"},
		{Id: destination, Name: "hq", MessageLimit: limit, Durables: []*statepb.Durable{{Id: reader, Name: "reader", Kind: 1}}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: source, Links: []*statepb.Link{{To: "hq"}}}}}))
	r.Open(destination)
	return r
}

func (r *rig) apply(command []byte) store.Result {
	r.log = append(r.log, command)
	out, err := r.m.Apply(uint64(len(r.log)), r.term, int64(len(r.log)), [][]byte{command}, []uint32{0}, nil)
	if err != nil || out[0].Code == store.Invalid {
		r.t.Fatal(out, err)
	}
	return out[0]
}

func (r *rig) publish(batches, messages, size int) {
	var b message.Builder
	for range messages {
		if err := b.Add(&message.Message{Body: make([]byte, size)}); err != nil {
			r.t.Fatal(err)
		}
	}
	command := store.AppendPublish(nil, source, 0, 0, 0, b.AppendTo(nil, message.Options{}))
	for range batches {
		r.apply(command)
	}
}

// round sends what the sender allows without an answer, and then answers. It returns the parcels and the refusals.
func (r *rig) round() (parcels []Parcel, refusals int) {
	for more := true; more; {
		step := r.Next(r.m)
		if parcels, more = append(parcels, step.Parcels...), step.More; step.Command != nil {
			r.Applied(r.apply(step.Command), nil)
		}
	}
	for _, p := range parcels {
		command, err := p.Append(nil, func(index uint64) ([]byte, error) { return r.log[index-1], nil })
		if err != nil {
			r.t.Fatal(err)
		}
		if _, refused := errors.AsType[*Refusal](r.Answered(AnswerOf(r.apply(command)))); refused {
			refusals++
		}
	}
	return parcels, refusals
}

func (r *rig) stored() message.ID {
	st, _ := r.m.Store(destination)
	return st.LastID()
}

func TestWindowBoundsBytesAndParcels(t *testing.T) {
	for _, tc := range []struct{ batches, size, want int }{{MaxParcels + 5, 1, MaxParcels}, {20, Window / 16, 16}} {
		r := newRig(t, 0)
		r.publish(tc.batches, 1, tc.size)
		for i, want := range []int{1, tc.want, tc.batches - tc.want, 0} { // the first one asks
			if parcels, _ := r.round(); len(parcels) != want {
				t.Errorf("%+v: round %d has %d parcels, want %d", tc, i, len(parcels), want)
			}
		}
		if o, _ := r.m.Outlet(source, "hq"); r.stored() != message.ID(tc.batches) || o.Pending().Len() > 0 || !r.Flowing() {
			t.Errorf("%+v: the destination has %v, the outlet %v", tc, r.stored(), o.Pending())
		}
	}
}

// A full destination gets one small parcel at a time. So it also takes a batch that is larger than its limit.
func TestFullDestinationGetsPieces(t *testing.T) {
	r := newRig(t, 10)
	r.publish(3, 100, 1)
	r.round()
	if _, refusals := r.round(); refusals != 1 {
		t.Errorf("%d refusals for one window", refusals)
	}
	for range 40 {
		if parcels, _ := r.round(); len(parcels) != 1 {
			t.Fatalf("%d parcels to a full destination", len(parcels))
		}
	}
	if r.Flowing() || r.stored() != 10 {
		t.Errorf("the full destination has %v, and flowing is %v", r.stored(), r.Flowing())
	}
	for i := 0; r.stored() < 300; i++ {
		if i == 300 {
			t.Fatalf("the link is stuck at %v", r.stored())
		}
		r.apply(store.AppendSettle(nil, reader, []store.Range{{First: 1, Last: 300}}))
		r.round()
	}
}

// The destination has got the first messages of a batch under other ids. It stores only the others.
func TestKnownMessagesAreCutOff(t *testing.T) {
	r := newRig(t, 0)
	r.publish(1, 1000, 1)
	o, _ := r.m.Outlet(source, "hq")
	var known message.Builder
	for range 333 {
		if err := known.Add(&message.Message{}); err != nil {
			t.Fatal(err)
		}
	}
	r.apply(store.AppendForward(nil, store.Forward{
		Store: destination, From: "shop", Last: store.Position{Branch: 7, ID: 1},
		Origin: o.OriginOf([]store.Range{{First: 1, Last: 333}}), Batch: known.AppendTo(nil, message.Options{}),
	}))
	for i := 0; o.Pending().Len() > 0; i++ {
		if _, refusals := r.round(); refusals > 0 || i == 100 {
			t.Fatalf("round %d has %d refusals, and the outlet has %v", i, refusals, o.Pending())
		}
	}
	if r.stored() != 1000 {
		t.Errorf("the destination has %v messages", r.stored())
	}
}

// The operator learns of a gap, although the leader may never learn the outcome of the rewind.
func TestGapIsToldBeforeTheRewind(t *testing.T) {
	r := newRig(t, 0)
	r.publish(1, 5, 1)
	for range 3 {
		r.round()
	}
	o, _ := r.m.Outlet(source, "hq")
	r.Open(destination)
	r.Next(r.m)
	if err := r.Answered(Answer{Positions: []store.Position{o.PositionOf(2)}}); err != nil {
		t.Fatal(err)
	}
	step := r.Next(r.m)
	if step.Event == nil || *step.Event != (Event{Kind: DestinationLost, After: 2, Last: 5, Gone: 5}) {
		t.Fatalf("the event is %v", step.Event)
	}
	if again := r.Applied(r.apply(step.Command), nil); again != nil {
		t.Errorf("a second event: %v", again)
	}
}

// Below store.LevelResend, the limits of a link drop the messages that it sends again.
func TestDroppedResendsAreTold(t *testing.T) {
	r := newRig(t, 0)
	r.apply(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{{Id: source, Name: "shop"}, {Id: destination, Name: "hq"}}},
		&statepb.RuleSet{Stores: []*statepb.StoreRules{
			{Store: source, All: &statepb.Rules{MessageLimit: 99}, Links: []*statepb.Link{{To: "hq", Limits: &statepb.Rules{MessageLimit: 2}}}},
		}}))
	for range 3 {
		r.publish(1, 2, 1)
		r.round()
		r.round()
		r.round()
	}
	r.Open(destination)
	r.Next(r.m)
	if err := r.Answered(Answer{}); err != nil {
		t.Fatal(err)
	}
	r.Applied(r.apply(r.Next(r.m).Command), nil)
	if e := r.Next(r.m).Event; e == nil || *e != (Event{Kind: DestinationLost, Last: 6, Dropped: 4}) {
		t.Errorf("the event is %v", e)
	}
	if e := r.Next(r.m).Event; e != nil {
		t.Errorf("a second event: %v", e)
	}
}

func TestSourceStalls(t *testing.T) {
	r := newRig(t, 0)
	r.publish(1, 1, 1)
	for _, tc := range []struct {
		command []byte
		want    error
	}{
		{store.AppendSuspend(nil, 0), ErrSuspended},
		{store.AppendResume(nil), nil},
		{store.AppendSeal(nil, source, 2), ErrSealed},
		{store.AppendDeploy(nil, &statepb.Deploy{Revision: 2}), ErrNoOutlet},
	} {
		r.apply(tc.command)
		if step := r.Next(r.m); !errors.Is(step.Stall, tc.want) || (len(step.Parcels) == 0) != (tc.want != nil) {
			t.Errorf("after %s: %+v, want %v", store.Command(tc.command), step, tc.want)
		}
	}
}

// BenchmarkBacklog drains batches of one message, which cost the most for each byte.
func BenchmarkBacklog(b *testing.B) {
	r := newRig(b, 0)
	r.publish(b.N, 1, 128)
	b.ReportAllocs()
	b.ResetTimer()
	for r.stored() < message.ID(b.N) {
		r.round()
	}
}

// A position beyond the source's last id is no proof of a loss while a later leader may have given that id.
func TestOnlyALeaderBeginsADetour(t *testing.T) {
	for _, outcome := range []error{errors.New("this replica does not lead"), nil} {
		r := newRig(t, 0)
		r.publish(1, 3, 1)
		o, _ := r.m.Outlet(source, "hq")
		r.Next(r.m)
		if err := r.Answered(Answer{Positions: []store.Position{o.PositionOf(5)}}); err != nil {
			t.Fatal(err)
		}
		r.publish(1, 3, 1) // these ids were not given when the sender asked
		step := r.Next(r.m)
		if step.Command == nil || step.Event != nil || len(step.Parcels) > 0 {
			t.Fatalf("before a commit: %+v", step)
		}
		r.Applied(r.apply(step.Command), outcome)
		if e := r.Next(r.m).Event; (e != nil) != (outcome == nil) || e != nil && *e != (Event{Kind: SourceWentBack, Last: 5}) || o.Pending().Len() != 6 {
			t.Errorf("after the outcome %v, the event is %v, and the backlog has %d messages", outcome, e, o.Pending().Len())
		}
	}
}

// The position covers messages of two series. The destination knows only the later one, as after the restore of a hub.
func TestEachSeriesIsChecked(t *testing.T) {
	r := newRig(t, 0)
	r.publish(1, 2, 1)
	var known message.Builder
	if err := known.Add(&message.Message{}); err != nil {
		t.Fatal(err)
	}
	batch := known.AppendTo(nil, message.Options{})
	r.term++
	r.apply(store.AppendPublish(nil, source, 0, 0, 0, batch))
	o, _ := r.m.Outlet(source, "hq")
	r.apply(store.AppendForward(nil, store.Forward{
		Store: destination, From: "shop", Last: o.PositionOf(3), Origin: o.OriginOf([]store.Range{{First: 3, Last: 3}}), Batch: batch,
	}))
	for range 6 {
		r.round()
	}
	if r.stored() != 3 || o.Pending().Len() > 0 {
		t.Errorf("the destination has %v messages, and the backlog %d", r.stored(), o.Pending().Len())
	}
}
