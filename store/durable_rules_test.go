package store

import (
	"bytes"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// define deploys store 1 with rules, and returns a session for it.
func (r *rig) define(s *statepb.Store, rules *statepb.StoreRules, durables ...*statepb.Durable) uint64 {
	r.t.Helper()
	s.Id, s.Name, s.Durables, rules.Store = 1, "flights", durables, 1
	deploy := &statepb.Deploy{Revision: r.m.revision + 1, Stores: []*statepb.Store{s}}
	r.want(OK, AppendDefine(nil, deploy, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}))
	return r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
}

// pass lets time pass, with an Advance whenever the machine asks for one, as a leader does.
func (r *rig) pass(d time.Duration, used ...uint64) {
	r.t.Helper()
	for end := r.now + int64(d); ; {
		wait, ok := r.m.Due()
		wait = min(wait, maxGap/2)
		if !ok || r.now+wait > end {
			r.now = max(r.now, end)
			r.want(OK, AppendTick(nil, nil))
			return
		}
		r.now += wait
		r.want(OK, AppendAdvance(nil, used))
	}
}

// load replaces store 1 by that of a file, and leaves the cluster suspended.
func (r *rig) load(file []byte, about *statefile.Manifest) {
	r.t.Helper()
	_, list := parts(r.t, file, 1<<20)
	r.want(OK, AppendSuspend(nil, 0))
	r.want(OK, AppendLoadBegin(nil, begin(7, about, 1)))
	for i := range list {
		r.want(OK, AppendLoadPart(nil, 7, uint64(i), &list[i]))
	}
	r.want(OK, AppendLoadCommit(nil, 7, uint64(len(list))))
}

func TestMessagesExpire(t *testing.T) {
	r := newRig(t)
	saved := disk{}
	ttl := int64(2 * time.Minute)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, MessageTtl: ttl}}}, standard(10, "short"), standard(11, "long"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	r.pass(30 * time.Second)
	r.want(OK, AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 2)))
	r.pass(29 * time.Second)
	if n := r.durable(10).Pending().Len(); n != 5 {
		t.Fatalf("%d messages after 59 s, want 5", n)
	}
	// A suspension does not count, a time without a leader counts as a minute at most, and a
	// restart changes nothing.
	r.want(OK, AppendSuspend(nil, 0))
	r.pass(time.Hour)
	r.want(OK, AppendResume(nil))
	r.now += int64(time.Hour)
	r.term++
	saved.save(t, r.m)
	r.m = saved.load(t, r.index)
	r.want(OK, AppendTick(nil, nil))
	if n := r.durable(10).Pending().Len(); n != 5 {
		t.Fatalf("%d messages after a suspension, want 5", n)
	}
	r.pass(2 * time.Second)
	if d := r.durable(10); d.Pending().Len() != 2 || d.Dropped(Expired) != 3 || d.Pending().Floor() != 4 {
		t.Fatalf("%v, %d expired", d.Pending(), d.Dropped(Expired))
	}
	if lost := r.m.Events().Lost; len(lost) != 1 || lost[0].Durable != 10 || lost[0].Last != 3 {
		t.Errorf("the dispatch is told of %v", lost)
	}
	r.pass(time.Minute)
	if short, long := r.durable(10), r.durable(11); short.Pending().Len() != 0 || long.Pending().Len() != 5 {
		t.Fatalf("%v and %v", short.Pending(), long.Pending())
	}
	if _, ok := r.m.Due(); ok {
		t.Error("something is due, and nothing is left that expires")
	}
}

func TestUnusedDurablesExpire(t *testing.T) {
	r := newRig(t)
	hour := int64(time.Hour)
	r.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", DurableTtl: hour}}})
	create := func(name string) uint64 {
		return r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: name, Kind: 1, Template: "t"})).Durable
	}
	used, unused := create("used"), create("unused")
	r.pass(50*time.Minute, used)
	if _, ok := r.m.Durable(unused); !ok {
		t.Fatal("the unused durable is gone after 50 minutes")
	}
	r.pass(20*time.Minute, used)
	if _, ok := r.m.Durable(unused); ok {
		t.Error("the unused durable is there after 70 minutes")
	}
	// The template changes, and with it the durable.
	r.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t"}}})
	r.pass(5 * time.Hour)
	if d := r.durable(used); d.Rules().GetDurableTtl() != 0 {
		t.Errorf("rules %v", d.Rules())
	}
	// A plain definition has no rules.
	r.deploy(&statepb.Store{})
	if d := r.durable(used); d.Rules() != nil || !r.m.Extended() {
		t.Errorf("rules %v, extended %v", d.Rules(), r.m.Extended())
	}
}

// A store that keeps everything has a durable for it, which users do not see.
func TestStoreKeepsEverything(t *testing.T) {
	r := newRig(t)
	x := r.define(&statepb.Store{}, &statepb.StoreRules{All: &statepb.Rules{MessageTtl: int64(time.Hour)}})
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3)))
	if s := r.m.Stats()[0]; s.Retained != 3 || len(s.Durables) != 0 || s.FirstID != 1 {
		t.Fatalf("%+v", s)
	}
	r.pass(2 * time.Hour)
	if s := r.m.Stats()[0]; s.Retained != 0 || len(r.live()) != 0 {
		t.Fatalf("%+v", s)
	}
	x = r.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 2, 3)))
	r.deploy(&statepb.Store{})
	if s := r.m.Stats()[0]; s.Retained != 0 || len(r.live()) != 0 {
		t.Fatalf("without retention: %+v", s)
	}
}

// Rules need their definition, but what they left behind is part of a saved state, the time
// included.
func TestRulesAndSavedStates(t *testing.T) {
	r := newRig(t)
	ttl := int64(time.Minute)
	rules := func() *statepb.StoreRules {
		return &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, MessageTtl: ttl}}, All: &statepb.Rules{}}
	}
	x := r.define(&statepb.Store{}, rules(), standard(10, "short"))
	bodies := map[uint64][]byte{}
	publish := func(sequence uint64) {
		b := plainBatch(t, int(sequence), 2)
		c := AppendPublish(nil, 1, x, 1, sequence, b)
		r.want(OK, c)
		bodies[r.index] = append(make([]byte, 100), c...)
	}
	publish(1)
	r.pass(2 * time.Minute)
	publish(2)
	r.pass(50 * time.Second)
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(entry uint64) ([]byte, error) { return bodies[entry], nil })
	if err != nil || !about.Extended {
		t.Fatalf("%+v, %v", about, err)
	}
	if _, _, err := statefile.Verify(bytes.NewReader(file.Bytes()), nil); err != nil {
		t.Fatal(err)
	}
	to := newRig(t)
	to.now = r.now + int64(24*time.Hour)
	to.want(OK, AppendCloseSession(nil, to.define(&statepb.Store{}, rules(), standard(10, "short"))))
	to.load(file.Bytes(), about)
	to.want(OK, AppendResume(nil))
	if d := to.durable(10); d.Pending().Len() != 2 || d.Dropped(Expired) != 2 {
		t.Fatalf("%v, %d expired", d.Pending(), d.Dropped(Expired))
	}
	to.pass(9 * time.Second)
	if n := to.durable(10).Pending().Len(); n != 2 {
		t.Fatalf("%d messages after 59 s in all, want 2", n)
	}
	to.pass(2 * time.Second)
	if n := to.durable(10).Pending().Len(); n != 0 || to.m.Stats()[0].Retained != 4 {
		t.Fatalf("%d messages after 61 s in all, want none; %+v", n, to.m.Stats()[0])
	}
}

// Subscribers cannot connect while there is no leader, and need time when there is one again.
func TestUnusedDurablesOutliveAnOutage(t *testing.T) {
	r := newRig(t)
	r.define(&statepb.Store{}, &statepb.StoreRules{Templates: []*statepb.Rules{{Template: "t", DurableTtl: int64(time.Minute)}}})
	used := r.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "used", Kind: 1, Template: "t"})).Durable
	r.pass(10*time.Minute, used)
	r.now += int64(5 * time.Minute)
	r.term++
	r.want(OK, AppendTick(nil, nil))
	r.pass(29 * time.Second)
	r.durable(used)
	r.pass(10*time.Minute, used)
	r.pass(2 * time.Minute)
	if _, ok := r.m.Durable(used); ok {
		t.Error("the durable is there two minutes after its last use")
	}
}

// A file of a state without rules has no time of its stores. In a cluster with rules, its durables
// and messages are as old as they were when it was saved.
func TestRulesForLoadedState(t *testing.T) {
	from := newRig(t)
	x := from.deploy(&statepb.Store{}, standard(10, "short"))
	old := from.want(OK, AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "old", Kind: 1, Template: "t"}))
	c := AppendPublish(nil, 1, x, 1, 1, plainBatch(t, 1, 3))
	from.want(OK, c)
	body := append(make([]byte, 100), c...)
	from.now += int64(50 * time.Minute) // the session is idle meanwhile
	from.want(OK, AppendTick(nil, nil))
	var file bytes.Buffer
	about, _, err := from.m.Save(&file, statefile.Manifest{}, func(uint64) ([]byte, error) { return body, nil })
	if err != nil || old.Code != OK {
		t.Fatal(err)
	}
	to := newRig(t)
	to.now = from.now + int64(24*time.Hour)
	rules := &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, MessageTtl: int64(time.Hour)}}, Templates: []*statepb.Rules{{Template: "t", DurableTtl: int64(time.Minute)}}}
	to.want(OK, AppendCloseSession(nil, to.define(&statepb.Store{}, rules, standard(10, "short"))))
	to.load(file.Bytes(), about)
	to.want(OK, AppendResume(nil))
	to.pass(29 * time.Second)
	if _, ok := to.m.DurableByName(1, "old"); !ok {
		t.Error("a durable with a time to live of a minute is gone after 29 seconds")
	}
	if n := to.durable(10).Pending().Len(); n != 3 {
		t.Errorf("%d messages after 50 minutes, want 3", n)
	}
	to.pass(10 * time.Minute)
	if n := to.durable(10).Pending().Len(); n != 0 {
		t.Errorf("%d messages after an hour, want none", n)
	}
}

// A file whose times lack a clock is loaded, and does not stop the replicas later.
func TestLoadWithoutClock(t *testing.T) {
	r := newRig(t)
	rules := func() *statepb.StoreRules {
		return &statepb.StoreRules{Durables: []*statepb.Rules{{Durable: 10, MessageTtl: int64(time.Minute)}}}
	}
	x := r.define(&statepb.Store{}, rules(), standard(10, "short"))
	var build message.Builder
	for range 2 {
		if err := build.Add(&message.Message{TTL: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	b := build.AppendTo(nil, message.Options{})
	publish := func(sequence uint64) []byte {
		return append(AppendPublishMoreHeader(nil, 1, x, 1, sequence), b...)
	}
	r.want(OK, publish(1))
	var file bytes.Buffer
	about, _, err := r.m.Save(&file, statefile.Manifest{}, func(uint64) ([]byte, error) { return append(make([]byte, 100+PublishHeaderLen), b...), nil })
	if err != nil {
		t.Fatal(err)
	}
	tally := statefile.NewTally(about.LastSession)
	keep := func(put func(statefile.Record) error) error {
		return each(file.Bytes(), func(x statefile.Record) error {
			if p, ok := x.(*statefile.Page); ok && p.Kind == pageClock {
				return nil
			}
			return put(x)
		})
	}
	if err := keep(tally.Put); err != nil {
		t.Fatal(err)
	}
	about.Summary = tally.Summary()
	var changed bytes.Buffer
	w, err := statefile.NewWriter(&changed, about)
	if err != nil {
		t.Fatal(err)
	}
	if err := keep(w.Put); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Close(); err != nil {
		t.Fatal(err)
	}
	to := newRig(t)
	to.want(OK, AppendCloseSession(nil, to.deploy(&statepb.Store{}, standard(10, "short"))))
	to.load(changed.Bytes(), about)
	to.want(OK, AppendResume(nil))
	to.want(OK, publish(2))
	if n := to.durable(10).Pending().Len(); n != 4 {
		t.Errorf("%d messages, want 4", n)
	}
}
