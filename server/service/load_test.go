package service

import (
	"bytes"
	"errors"
	"io"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// savedState returns a state of store flights: messages 1 to 5, which both durables
// want.
func savedState(t *testing.T) []byte {
	t.Helper()
	data := batch(5)
	records := []statefile.Record{&statefile.Store{Name: "flights", Counter: 5}}
	for i, kind := range []durable.Kind{durable.KindStandard, durable.KindShared} {
		records = append(records, &statefile.Durable{Name: []string{"audit", "delays"}[i], Kind: kind, Prefetch: 100, Matched: 5, Marks: []byte{0}})
	}
	for i := range uint32(2) {
		records = append(records, &statefile.Pending{Durable: i, Runs: []statefile.Run{{First: 1, N: 5}}})
	}
	records = append(records, &statefile.Batch{First: 1, Count: 5, Stamp: 1, Len: uint32(len(data)), Bytes: data})
	tally := statefile.NewTally(0)
	for _, r := range records {
		if err := tally.Put(r); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	w, err := statefile.NewWriter(&out, &statefile.Manifest{Time: 1, Summary: tally.Summary()})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range records {
		if err := w.Put(r); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// load loads a file in place of store flights.
func (r *rig) load(file []byte) {
	r.t.Helper()
	for _, c := range r.loading(file) {
		if res := r.run(c); res.Code != store.OK {
			r.t.Fatalf("%s: %+v", store.Command(c), res)
		}
	}
}

// loading returns the commands that load a file in place of store flights.
func (r *rig) loading(file []byte) [][]byte {
	r.t.Helper()
	in, err := statefile.NewReader(bytes.NewReader(file))
	if err != nil {
		r.t.Fatal(err)
	}
	commands := [][]byte{store.AppendLoadBegin(nil, &statepb.LoadBegin{Load: 1, StateHash: in.Manifest().StateHash, Time: 1, Replace: true,
		Stores: []*statepb.LoadTarget{{Name: "flights", Store: flights}}})}
	parts := uint64(0)
	for ; ; parts++ {
		b, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			r.t.Fatal(err)
		}
		commands = append(commands, store.AppendLoadPart(nil, 1, parts, b))
	}
	return append(commands, store.AppendLoadCommit(nil, 1, parts))
}

// When a saved state replaces the delivered messages, subscribers attach again and get
// all of the loaded ones, from the first message on.
func TestLoadedBeginsAnew(t *testing.T) {
	r := newRig(t)
	a, b := r.subscribe(audit, 1, 100), r.subscribe(delays, 2, 100)
	r.publish(3)
	a.wantIDs(t, 1, 2, 3)
	b.wantIDs(t, 1, 2, 3)
	r.s.Settle(a.ID, acks(1, 1), r.now())
	quiet := r.suspend()
	r.pass(grace)
	quiet.want(t, 1, 5, nil)
	r.load(savedState(t))
	a.wantEnded(t, perdurepb.Reason_REASON_NOT_LEADER)
	b.wantEnded(t, perdurepb.Reason_REASON_NOT_LEADER)
	r.resume()
	a.wantIDs(t, 1, 2, 3)
	for _, s := range []*subscriber{r.subscribe(audit, 1, 100), r.subscribe(delays, 2, 100)} {
		s.wantIDs(t, 1, 2, 3, 4, 5)
		r.s.Settle(s.ID, acks(1, 5), r.now())
		r.settle()
		r.pass(10 * millisecond)
		if n := r.pending(s.Durable); n != 0 {
			t.Errorf("%d pending in durable %d", n, s.Durable)
		}
	}
}

// A late acknowledgement of an earlier delivery never settles a loaded message, because
// all subscribers are detached when a load begins.
func TestLoadBeginsWithoutSubscribers(t *testing.T) {
	r := newRig(t)
	a := r.subscribe(audit, 1, 100)
	r.publish(3)
	a.wantIDs(t, 1, 2, 3)
	r.suspend()
	commands := r.loading(savedState(t))
	r.run(commands[0])
	a.wantEnded(t, perdurepb.Reason_REASON_NOT_LEADER)
	asked := false
	m := acks(1, 3)
	m.Done = func(bool, bool) { asked = true }
	r.s.Settle(a.ID, m, r.now())
	if !asked || len(r.s.waiting) > 0 {
		t.Error("an acknowledgement is taken while a state is loaded")
	}
	for _, c := range commands[1:] {
		if res := r.run(c); res.Code != store.OK {
			t.Fatalf("%s: %+v", store.Command(c), res)
		}
	}
	r.pass(grace)
	r.settle()
	if n := r.pending(audit); n != 5 {
		t.Errorf("%d messages are pending of 5 that were loaded", n)
	}
}

// The leader continues a replay that was under way when the state was saved.
func TestLoadedReplayContinues(t *testing.T) {
	r := newRig(t)
	r.run(store.AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{
		{Id: flights, Name: "flights", Durables: []*statepb.Durable{{Id: audit, Name: "audit", Kind: uint32(durable.KindStandard)}}},
	}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{{Store: flights, All: &statepb.Rules{}}}}))
	r.publish(3)
	r.run(store.AppendPurge(nil, &statepb.Purge{Store: flights})) // so that saving needs no log
	r.run(store.AppendRewind(nil, audit, &statepb.Start{Id: 1}))
	var file bytes.Buffer
	if _, _, err := r.s.Save(&file, statefile.Manifest{}, nil); err != nil {
		t.Fatal(err)
	}
	r.run(store.AppendBackfill(nil, &statepb.Backfill{Durable: audit, Next: 1, End: 3, All: true}))
	asked := false
	r.s.OnReplay = func() { asked = true }
	r.suspend()
	r.load(file.Bytes())
	r.resume()
	if n := len(r.s.Replays()); n != 1 || !asked {
		t.Errorf("%d replays are under way; the server is told: %v", n, asked)
	}
}

// A snapshot may change any key.
func TestSnapshotWakesWatchers(t *testing.T) {
	s, woken := New(), false
	s.Watch(&Watcher{Durable: audit, Wake: func() { woken = true }})
	s.Reset()
	if err := s.Loaded(9); err != nil || !woken {
		t.Errorf("woken: %v, error: %v", woken, err)
	}
}
