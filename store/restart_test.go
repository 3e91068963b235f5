package store

import (
	"bytes"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// restarted returns the machine as it is after a start.
func (r *rig) restarted() *Machine {
	r.t.Helper()
	if r.pages == nil {
		r.pages = disk{}
	}
	r.pages.save(r.t, r.m)
	return r.pages.load(r.t, r.index)
}

// A full store that found nothing to give up searches again when there is something, as a
// replica does that was started meanwhile.
func TestFullStoreSearchesAgain(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{MessageLimit: 10}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 1000}},
		&statepb.Durable{Id: 10, Name: "a", Kind: 1, Matcher: `{"k":"a"}`})
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, newBatch(t, 1, "a", "a", "a", "a", "a", "a", "a", "a", "a")))
	r.want(StoreFull, AppendPublish(nil, 1, x, 1, 2, newBatch(t, 2, "a", "a")))
	r.want(OK, AppendPublish(nil, 1, x, 2, 2, newBatch(t, 3, "b")))
	r.want(OK, AppendPublish(nil, 1, x, 2, 3, newBatch(t, 4, "a")))
}

// A durable whose time to live is newer than the saved state is not deleted at once.
func TestLoadedDurablesLive(t *testing.T) {
	r := newRig(t)
	r.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", MessageLimit: 9}}})
	d := r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "d", Kind: 1, Template: "t"})).Durable
	r.want(OK, AppendPause(nil, d, true))
	r.pass(5 * time.Hour)
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	to := newRig(t)
	to.now = r.now
	x := to.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", DurableTtl: int64(time.Hour)}}})
	to.want(OK, AppendCloseSession(nil, x))
	to.load(file.Bytes(), about)
	to.want(OK, AppendResume(nil))
	to.pass(50 * time.Minute)
	if _, ok := to.m.DurableByName(1, "d"); !ok {
		t.Error("the durable is gone after 50 minutes")
	}
	to.pass(20 * time.Minute)
	if _, ok := to.m.DurableByName(1, "d"); ok {
		t.Error("the durable is there after 70 minutes")
	}
}

// Messages do not expire while there is no leader. The first entry of the next leader has the time
// of the last one before it, as package cluster makes it.
func TestNothingExpiresWithoutLeader(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, MessageTtl: int64(time.Hour)}}}, standard(10, "a"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	r.term++
	r.entry()
	r.now += int64(24 * time.Hour)
	r.pass(50 * time.Minute)
	if n := r.durable(10).Pending().Len(); n != 3 {
		t.Fatalf("%d messages after 50 minutes with a leader, want 3", n)
	}
	r.pass(10 * time.Minute)
	if n := r.durable(10).Pending().Len(); n != 0 {
		t.Fatalf("%d messages after an hour with a leader, want none", n)
	}
}

// A message that waits after a failed delivery, is acknowledged, and comes back by a rewind does
// not wait any more.
func TestRewoundMessagesDoNotWait(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageLimit: 1000}}, standard(10, "a"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	r.want(OK, AppendHold(nil, 10, int64(10*time.Second), []Range{{1, 3}}))
	r.want(OK, AppendSettle(nil, 10, []Range{{2, 3}}))
	r.want(OK, AppendRewind(nil, 10, &statepb.Start{Id: 1}))
	r.want(OK, AppendBackfill(nil, &statepb.Backfill{Durable: 10, Next: 1, End: 3, All: true}))
	for _, m := range []*Machine{r.m, r.restarted()} {
		d, _ := m.Durable(10)
		if first, n, _ := d.NextDue(0, ^message.ID(0)); first != 2 || n != 2 {
			t.Errorf("message %v and %d more may be delivered, want 2 and 1", first, n)
		}
	}
}

// A store keeps its clock if only durables need it that the loaded state lacks.
func TestLoadFromBeforeRetention(t *testing.T) {
	from := newRig(t)
	from.deploy(&statepb.Store{}, standard(10, "a"))
	var file bytes.Buffer
	about, _, err := from.m.Save(&file, statefile.Manifest{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageTtl: int64(time.Hour)}}, standard(10, "a"))
	r.want(OK, AppendCloseSession(nil, x))
	r.load(file.Bytes(), about)
	if r.restarted().Hash() != r.m.Hash() {
		t.Error("a restart changes the state")
	}
	r.want(OK, AppendResume(nil))
	r.want(OK, AppendPublish(nil, 1, 0, 0, 0, plainBatch(t, 1, 3)))
	if r.pass(2 * time.Hour); r.m.Stats()[0].Retained != 0 {
		t.Error("the messages are retained after two hours")
	}
}

// Replicas agree on a load of an extended state, although one of them restarts after each part.
func TestRestartsDuringExtendedLoad(t *testing.T) {
	from := newRig(t)
	from.deploy(&statepb.Store{}, standard(10, "a"))
	from.want(OK, AppendPause(nil, 10, true))
	var file bytes.Buffer
	about, _, err := from.m.Save(&file, statefile.Manifest{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, list := parts(t, file.Bytes(), 1)
	p := newTwins(t, 1, 1)
	p.do(AppendDeploy(nil, &statepb.Deploy{Revision: 1, Stores: []*statepb.Store{{Id: 1, Name: "flights", Durables: []*statepb.Durable{standard(10, "a")}}}}))
	p.do(AppendSuspend(nil, 0))
	p.do(AppendLoadBegin(nil, begin(7, about, 1)))
	for i := range list {
		p.do(AppendLoadPart(nil, 7, uint64(i), &list[i]))
	}
	if p.do(AppendLoadCommit(nil, 7, uint64(len(list)))); !p.other.Paused(10) {
		t.Error("the loaded durable is not paused")
	}
}

// The time without a leader comes with the second entry of the next one. Subscribers still have
// half of the time to live to return.
func TestUsedDurablesOutliveAnElection(t *testing.T) {
	r := newRig(t)
	r.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", DurableTtl: int64(10 * time.Second)}}})
	d := r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "d", Kind: 1, Template: "t"})).Durable
	r.pass(time.Minute, d)
	r.term++
	r.now -= 1e6 // the entry has the time of the one before
	r.entry()
	r.m = r.restarted()
	r.now += int64(20 * time.Second)
	r.pass(4 * time.Second)
	r.durable(d)
	r.pass(2 * time.Second)
	if _, ok := r.m.Durable(d); ok {
		t.Error("the durable is there, although no subscriber has returned")
	}
}

// A new time to live begins with its definition, also if the durable had one where it was saved.
func TestNewTimeToLiveAfterLoad(t *testing.T) {
	rules := &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", DurableTtl: int64(time.Minute)}}}
	from := newRig(t)
	from.define(&statepb.Store{}, rules)
	from.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "d", Kind: 1, Template: "t"}))
	var file bytes.Buffer
	about, _, err := from.m.Save(&file, statefile.Manifest{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	r.want(OK, AppendCloseSession(nil, r.deploy(&statepb.Store{})))
	r.load(file.Bytes(), about)
	r.want(OK, AppendResume(nil))
	r.pass(time.Minute)
	r.define(&statepb.Store{}, rules)
	r.pass(50 * time.Second)
	if _, ok := r.m.DurableByName(1, "d"); !ok {
		t.Error("the durable is gone after 50 seconds")
	}
}
