package store

import (
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func newDefinition() *statepb.Store {
	return &statepb.Store{Templates: []*statepb.Template{{Name: "t", Kind: 2, Prefetch: 5}}}
}

// FuzzApply applies arbitrary bytes as commands. That must never panic or break an
// invariant. A second machine applies the same commands, and is replaced on the way by
// one that was loaded from pages. Both must stay equal. In the input, each command
// follows its length.
func FuzzApply(f *testing.F) {
	batch := plainBatch(f, 1, 3)
	for _, commands := range [][][]byte{
		fuzzLoad(f),
		{AppendPublish(nil, 1, 1, 1, 1, batch), AppendSettle(nil, 10, []Range{{1, 2}})},
		{AppendPublish(nil, 1, 0, 0, 0, newBatch(f, 1, "a", "b")), AppendRelease(nil, 11, []Range{{1, 9}}, true), AppendWatermark(nil, 11, 7)},
		{AppendOpenSession(nil, 1, 0, 0), AppendCloseSession(nil, 1), AppendTick(nil, []uint64{1}), AppendChecksum(nil, 3, 4)},
		{AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "x", Kind: 1, Matcher: `{"k":"a"}`}), AppendPublish(nil, 1, 0, 0, 0, batch), AppendDeleteDurable(nil, dynamicBit|1)},
		{AppendAttach(nil, 10, 1, 2), AppendDetach(nil, 10, 1), AppendDeploy(nil, &statepb.Deploy{Revision: 2})},
		{AppendSuspend(nil, 5e9), AppendPublish(nil, 1, 1, 1, 1, batch), AppendAttach(nil, 10, 1, 2), AppendDeploy(nil, &statepb.Deploy{Revision: 2}), AppendResume(nil)},
		{AppendAccess(nil, &statepb.Access{Revision: 1, Time: 5, ReadOnly: []*statepb.ReadOnlyStore{{Store: 1, Why: "closed"}}}), AppendPublish(nil, 1, 0, 0, 0, batch)},
		{AppendCreateDurable(nil, &statepb.CreateDurable{Store: 1, Name: "x", Kind: 1}), AppendPublish(nil, 1, 0, 0, 0, batch), AppendAdoptDurable(nil, &statepb.AdoptDurable{Revision: 1, Store: 1, Durable: standard(12, "x")})},
		{{}, {kindPublish}, {kindDeploy, 1, 2, 3}},
		fuzzRules(f),
		fuzzRules(f, AppendIdle(nil, 11)),
		fuzzRules(f, AppendEvictKeys(nil, 1, 0), AppendHold(nil, 11, 5e9, []Range{{1, 9}}), AppendSuspend(nil, 0), AppendTick(nil, nil), AppendResume(nil), AppendAdvance(nil, []uint64{dynamicBit | 1})),
		fuzzRules(f, AppendSettle(nil, 10, []Range{{1, 2}}), AppendRewind(nil, 10, &statepb.Start{Id: 1}), AppendBackfill(nil, &statepb.Backfill{Durable: 10, Next: 1, End: 2, All: true})),
		fuzzRules(f, AppendRaise(nil, LevelLeases), AppendLease(nil, 11, 0, []Lease{{Range{1, 9}, leaseA, 5e9}, {Range{2, 2}, 0, 0}}), AppendSettle(nil, 11, []Range{{1, 1}})),
		fuzzRules(f, AppendPurge(nil, &statepb.Purge{Store: 1, Last: 2}), AppendPurge(nil, &statepb.Purge{Durable: 12}), AppendPause(nil, 10, true)),
		fuzzRules(f, AppendAttach(nil, 10, 1, 2), AppendNoLocal(nil, &statepb.NoLocal{Durable: 10, Process: 1, Sessions: []uint64{1}}), AppendPublish(nil, 1, 1, 1, 1, batch)),
		fuzzRules(f, AppendTransact(nil, 1, 1, 1, &statepb.Transact{
			Posts: []*statepb.Post{post(1, batch)}, Settles: []*statepb.SettleIn{{Durable: 10, Ranges: []uint64{1, 2}, Why: 4, Strict: true}},
			Conditions: []*statepb.Condition{{Durable: 12, Key: "b", Revision: 2}}, Removes: []*statepb.RemoveKeys{{Durable: 12, Keys: []string{"a"}}},
		}, batch)),
		{
			AppendRaise(nil, LevelLinks), linked(2, &statepb.Rules{}, &statepb.Link{To: "hq", Relay: true}), forwarded(f, "rio", Position{}, Position{7, 2}, "a", "b"),
			AppendRaise(nil, LevelBelated),
			AppendForward(nil, Forward{Store: 1, From: "oslo", Last: Position{7, 1}, Batch: newBatch(f, 1, "a"), Belated: true, Trail: []string{"oslo"}}),
			AppendSettleLink(nil, &statepb.SettleLink{Durable: outletID(1, "hq"), Rewind: true}),
		},
		{AppendRaise(nil, LevelAutomaticKeys), automatic(1, 1e6, batch), automatic(1, 1e6, batch), automatic(2, 1<<62), AppendAdvance(nil, nil)},
		{AppendRaise(nil, LevelPublishKeys), once(1, 7, batch), once(1, 7, batch), once(1, 8), once(2, 7), AppendAdvance(nil, nil)},
		fuzzRules(f, AppendCreateDurableFrom(nil, &statepb.CreateDurable{Store: 1, Name: "x", Kind: 1, Template: "t"}, &statepb.Start{Time: 5})),
		fuzzRules(f, AppendRaise(nil, LevelQueues), createOwn("x", &statepb.OwnRules{Rules: &statepb.Rules{Priorities: 3, MessageLimit: 1}, DeadLetter: "y"}),
			changeMatcher(dynamicBit|1, `{"k":"a"}`), changeOwn(dynamicBit|1, nil)),
	} {
		var in []byte
		for _, c := range commands {
			in = append(append(in, byte(len(c)>>8), byte(len(c))), c...)
		}
		f.Add(in)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		a, b := newRig(t), newRig(t)
		for _, r := range []*rig{a, b} {
			r.deploy(newDefinition(), standard(10, "audit"), &statepb.Durable{Id: 11, Name: "work", Kind: 2, Matcher: `{"k":"a"}`})
		}
		saved, half := disk{}, len(in)/2
		for len(in) >= 2 {
			n := min(int(in[0])<<8|int(in[1]), len(in)-2)
			c := in[2 : 2+n]
			in = in[2+n:]
			if len(c) > 0 && !known(c[0]) {
				if _, err := a.m.Apply(a.index+1, 1, a.now, [][]byte{c}, []uint32{0}, nil); err == nil {
					t.Fatal("an unknown kind was applied")
				}
				continue
			}
			if tooMuch(c) {
				continue
			}
			if ra, rb := a.one(c), b.one(c); ra != rb {
				t.Fatalf("%s: %+v and %+v", Command(c), ra, rb)
			}
			if len(in) < half {
				half = 0
				saved.save(t, b.m)
				b.m = saved.load(t, b.index)
			}
		}
		if !slices.Equal(a.live(), b.live()) || a.m.Hash() != b.m.Hash() {
			t.Fatal("equal commands left unequal machines")
		}
		saved.save(t, b.m)
		if saved.hash() != b.m.Hash() {
			t.Fatal("the saved pages are not the state")
		}
	})
}

// fuzzRules returns commands that come after a definition with rules and a batch with keys.
func fuzzRules(f *testing.F, then ...[]byte) [][]byte {
	s := &statepb.Store{Id: 1, Name: "flights", Durables: []*statepb.Durable{standard(10, "audit"), {Id: 11, Name: "work", Kind: 2, Matcher: `{"k":"a"}`}, {Id: 12, Name: "map", Kind: 4}}}
	rules := &statepb.StoreRules{Store: 1, All: &statepb.Rules{MessageLimit: 4}, Templates: []*statepb.Rules{{Template: "t", DurableTtl: 1e6}}, Durables: []*statepb.Rules{
		{Durable: 10, MessageTtl: 3e6}, {Durable: 11, ByteLimit: 100, DiscardNewest: true, Backoff: []int64{1, 2}}, {Durable: 12, MessageLimit: 1}}}
	publish := append(AppendPublishMoreHeader(nil, 1, 0, 0, 0), keyBatch(f, 1, "a", "b")...)
	return append([][]byte{AppendDefine(nil, &statepb.Deploy{Revision: 2, Stores: []*statepb.Store{s}}, &statepb.RuleSet{Stores: []*statepb.StoreRules{rules}}), publish}, then...)
}

// fuzzLoad returns the commands of a load that the machines of FuzzApply accept.
func fuzzLoad(f *testing.F) [][]byte {
	l := newLoader(f, 1, &statepb.Store{Id: 1, Name: "flights", Durables: []*statepb.Durable{
		standard(10, "audit"), {Id: 11, Name: "work", Kind: 2, Matcher: `{"k":"a"}`}}})
	l.want(OK, AppendResume(nil))
	session := l.want(OK, AppendOpenSession(nil, 1, 0, 0)).Session
	l.want(OK, AppendPublish(nil, 1, session, 1, 1, newBatch(f, 1, "a", "b")))
	l.want(OK, AppendRelease(nil, 11, []Range{{1, 9}}, true))
	file, manifest := l.save()
	_, list := parts(f, file, 100)
	c := begin(1, manifest, 1)
	c.Replace = true
	commands := [][]byte{AppendSuspend(nil, 0), AppendLoadBegin(nil, c)}
	for i := range list {
		commands = append(commands, AppendLoadPart(nil, 1, uint64(i), &list[i]))
	}
	return append(commands, AppendLoadCommit(nil, 1, uint64(len(list))), AppendLoadAbort(nil, 1), AppendResume(nil))
}

// tooMuch keeps the fuzzer from batches whose check would take long: the check
// looks at every message.
func tooMuch(c []byte) bool {
	var batches [][]byte
	if p, ok := decodePublish(c); ok && (c[0] == kindPublish || c[0] == kindPublishControl || c[0] == kindPublishWanted) {
		batches = [][]byte{p.batch}
	} else if t, ok := decodeTransact(c); ok && c[0] == kindTransact {
		batches = t.batches
	}
	return slices.ContainsFunc(batches, func(b []byte) bool { return len(b) > 8 && (b[5] > 1 || b[6] > 0) })
}

// FuzzLoadPage: damaged pages cause errors, never panics. A loaded state is consistent.
func FuzzLoadPage(f *testing.F) {
	r := newRig(f)
	x := r.deploy(newDefinition(), standard(10, "audit"))
	r.want(OK, AppendPublish(nil, 1, x, 1, 1, plainBatch(f, 1, 3)))
	r.want(OK, AppendRelease(nil, 10, []Range{{1, 1}}, true))
	for _, c := range fuzzRules(f, AppendHold(nil, 10, 5e9, []Range{{1, 9}}), AppendRewind(nil, 10, &statepb.Start{Id: 1})) {
		r.want(OK, c)
	}
	saved := disk{}
	saved.save(f, r.m)
	keys := make([]string, 0, len(saved))
	for k := range saved {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	for i, k := range keys {
		f.Add(uint8(i), saved[k])
	}
	f.Fuzz(func(t *testing.T, at uint8, value []byte) {
		k := keys[int(at)%len(keys)]
		m := New()
		for key, v := range with(saved, k, append([]byte{}, value...)) {
			if m.LoadPage([]byte(key), v) != nil {
				return
			}
		}
		if m.Loaded(r.index) != nil {
			return
		}
		if m.Hash() == r.m.Hash() && string(value) != string(saved[k]) {
			t.Fatal("other pages have the same hash")
		}
		// It may be another state, but it must be usable.
		for _, c := range [][]byte{AppendPublish(nil, 1, x, 1, 2, plainBatch(t, 2, 2)), AppendSettle(nil, 10, []Range{{1, 9}}), AppendTick(nil, nil)} {
			if _, err := m.Apply(m.Applied()+1, max(1, m.Term()), 0, [][]byte{c}, []uint32{0}, nil); err != nil {
				return
			}
		}
	})
}
