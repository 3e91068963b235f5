//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const ownRealm = `realm: r
clusters:
  - name: main
    durability: async
    stores:
      - name: jobs
        durables: [{name: listed, type: shared, subjects: none}]
        templates:
          - {name: workers, type: shared, own_rules: all, message_limit: 100000, dead_letter_stores: [failed]}
          - {name: strict, type: shared}
      - {name: failed}
      - {name: plain, endpoint: true}
endpoints:
  - {name: jobs, store: jobs, templates: [workers]}
  - {name: strict, store: jobs, templates: [strict]}
  - {name: values, store: plain, templates: [ftl.lastvalue.template]}
`

// wantError checks the kind and a part of the text of an error.
func wantError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("%v, want %v with %q", err, kind, text)
	}
}

// letterReasons waits for time to pass, and returns the reasons of the letters in the store failed.
func letterReasons(ctx context.Context, c *client.Client, which client.Letters) (reasons []string) {
	time.Sleep(11 * time.Second)
	for l, err := range c.Admin().DeadLetters(ctx, "failed", which) {
		reasons = append(reasons, must(l, err).Reason)
	}
	return reasons
}

func TestOwnRulesAreJudged(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOwnRulesAreJudged)
}

func testOwnRulesAreJudged(t *testing.T) {
	n := start(t, ownRealm)
	c, ctx := clientOf(t, n), t.Context()
	ensure := func(endpoint, name, rules string) error {
		return second(c.Admin().EnsureDurable(ctx, endpoint, name, client.Shared(), client.WithRulesText(rules)))
	}
	for rules, place := range map[string]string{
		`{"backoff":["1s","soon"]}`: "rules.backoff[1]", `{"message_limit":100001}`: "rules.message_limit", `{"dead_letter":"plain"}`: "rules.dead_letter", `[`: "rules",
	} {
		if e, ok := errors.AsType[*client.Error](ensure("jobs", "work", rules)); !ok || !e.Is(client.ErrInvalidArgument) || e.Problems[0].Path != place {
			t.Errorf("%s: %v", rules, e)
		}
	}
	wantError(t, ensure("strict", "work", `{"spare_held":true}`), client.ErrInvalidArgument, "is not allowed")
	wantError(t, second(c.Admin().Durable(ctx, "jobs", "work")), client.ErrNoSuchDurable, "")

	own := client.Rules{
		MessageTTL: time.Hour, DurableTTL: time.Hour, ByteLimit: 1 << 20, Discard: client.DiscardRefuse, MaxDeliveries: 2, DeadLetter: "failed",
		Backoff: []time.Duration{time.Second, time.Minute}, AckTimeout: time.Minute, DeadLetterExpired: true, SpareHeld: true, Priorities: 4, Redelivery: "lease",
	}
	s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared(), client.WithRules(own)))
	want := own
	want.MessageLimit, want.Priority, want.GroupLease = 100000, "priority", 30*time.Second
	d := must(c.Admin().Durable(ctx, "jobs", "work"))
	if !reflect.DeepEqual(s.Rules(), want) || !reflect.DeepEqual(d.Rules, want) || len(d.Levels) != 4 {
		t.Errorf("the subscription has %v, the durable %v and %v; want %v", s.Rules(), d.Rules, d.Levels, want)
	}
	for _, same := range []string{"", "{}", d.RulesText, d.OwnRules, own.String(), `{"byte_limit":"1MiB","key_order":false,"priorities":null}`} {
		if err := ensure("jobs", "work", same); err != nil {
			t.Errorf("%s: %v", same, err)
		}
	}
	wantError(t, ensure("jobs", "work", `{"max_deliveries":3}`), client.ErrRulesMismatch, "max_deliveries: 2, not 3")
	wantError(t, ensure("jobs", "work", `{"spare_held":false}`), client.ErrRulesMismatch, "spare_held: true, not false")
	wantError(t, ensure("jobs", "listed", `{"priorities":2}`), client.ErrRulesMismatch, "priorities: none, not 2")
	wantError(t, second(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Subjects("a"))), client.ErrMatcherMismatch, "perdure durable change")

	// A change that is refused changes nothing.
	change := func(endpoint, name, rules string) error {
		return second(c.ChangeDurable(ctx, endpoint, name, client.Subjects("a"), client.WithRulesText(rules)))
	}
	wantError(t, change("jobs", "work", `{"dead_letter_expired":true}`), client.ErrInvalidArgument, "rules.dead_letter_expired")
	wantError(t, change("strict", "work", `{"priorities":3}`), client.ErrNoTemplate, "template workers")
	wantError(t, change("jobs", "listed", ""), client.ErrInvalidArgument, "perdure realm edit")
	wantError(t, change("jobs", "absent", ""), client.ErrNoSuchDurable, "")
	if now := must(c.ChangeDurable(ctx, "jobs", "work")); now.Matcher != "" || now.RulesText != d.RulesText {
		t.Errorf("%+v", now)
	}

	// Of several programs that create a durable at once, one wins.
	errs := make([]error, 4)
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() { errs[i] = ensure("jobs", "race", fmt.Sprintf(`{"priorities":%d}`, i+2)) })
	}
	wg.Wait()
	errs = slices.Delete(errs, slices.Index(errs, nil), slices.Index(errs, nil)+1)
	for _, err := range errs {
		wantError(t, err, client.ErrRulesMismatch, "priorities")
	}

	values := must(c.Subscribe(ctx, "values", client.Durable("v"), client.LastValue(), client.Match(`{"a":1}`), client.WithRules(client.Rules{Key: "k"})))
	if v := must(c.Admin().Durable(ctx, "plain", "v")); !values.Created() || values.Rules().Key != "k" || v.Matcher != "" {
		t.Errorf("%v, %+v", values.Rules(), v)
	}
	wantError(t, change("values", "v", ""), client.ErrKindMismatch, "only standard and shared")
}

func TestOwnRulesKeepMessagesWithoutTheirStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOwnRulesKeepMessagesWithoutTheirStore)
}

func testOwnRulesKeepMessagesWithoutTheirStore(t *testing.T) {
	n := start(t, ownRealm)
	c, ctx := clientOf(t, n), t.Context()
	rules := client.Rules{DeadLetter: "failed", MessageLimit: 2, MessageTTL: 5 * time.Second, DeadLetterExpired: true, DeadLetterDiscarded: true}
	rules.Discard = client.DiscardOldest // the template refuses
	must(c.Admin().EnsureDurable(ctx, "jobs", "work", client.Shared(), client.WithRules(rules)))
	n.apply(replace(t, ownRealm, ", dead_letter_stores: [failed]", ""))
	for range 3 {
		must(c.Publish(ctx, "jobs", about("a")))
	}
	s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Prefetch(1), client.WithRules(rules)))
	if err := errors.Join(must(s.Receive(ctx)).Reject("bad"), s.Drain(ctx)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(20 * time.Second)
	status := fmt.Sprint(must(n.admin.Status(ctx, &perdurepb.StatusRequest{})))
	if d := must(c.Admin().Durable(ctx, "jobs", "work")); d.Pending != 3 || !strings.Contains(status, "name the dead-letter store failed, and its template") {
		t.Fatalf("%+v\n%s", d, status)
	}
	n.apply(ownRealm)
	if got := letterReasons(ctx, c, client.Letters{}); !slices.Equal(got, []string{"discarded", "bad", "expired"}) {
		t.Errorf("the letters have the reasons %v", got)
	}
	if purged := must(c.Admin().PurgeDeadLetters(ctx, "failed", client.Letters{Reason: message.ReasonExpired})); purged != 1 {
		t.Errorf("%d expired letters are purged", purged)
	}
}

func TestChangedRulesReachTheDispatch(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChangedRulesReachTheDispatch)
}

func testChangedRulesReachTheDispatch(t *testing.T) {
	n := start(t, ownRealm)
	c, ctx := clientOf(t, n), t.Context()
	s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared(), client.Prefetch(1)))
	for range 3 {
		must(c.Publish(ctx, "jobs", about("a")))
	}
	held := must(s.Receive(ctx))
	must(c.ChangeDurable(ctx, "jobs", "work", client.WithRules(client.Rules{Priorities: 2})))
	must(c.Publish(ctx, "jobs", about("a").SetInt("priority", 1)))
	time.Sleep(time.Second)
	if err := held.AckSync(ctx); err != nil {
		t.Fatal(err)
	}
	if d := must(s.Receive(ctx)); d.ID() != 4 {
		t.Errorf("message %v comes before the urgent one", d.ID())
	}
	if err := s.Close(ctx); err != nil { // its delivery fails
		t.Fatal(err)
	}
	must(c.ChangeDurable(ctx, "jobs", "work", client.WithRules(client.Rules{MaxDeliveries: 1, DeadLetter: "failed"})))
	if got := letterReasons(ctx, c, client.Letters{}); !slices.Equal(got, []string{"max_deliveries"}) {
		t.Errorf("the letters have the reasons %v", got)
	}
	if d := must(c.ChangeDurable(ctx, "jobs", "work", client.WithRules(client.Rules{}))); d.OwnRules != "" || d.Pending != 2 || d.Levels != nil {
		t.Errorf("%+v", d)
	}
}

func TestPatternIsAddedWhilePublishersRun(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPatternIsAddedWhilePublishersRun)
}

// The subscriber belongs to another client than the change. So it names the old matcher and rules to the next leader.
func testPatternIsAddedWhilePublishersRun(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(ownRealm)
	c, ctx := clientOf(t, nodes...), t.Context()
	options := []client.SubscribeOption{client.Durable("work"), client.Shared(), client.Subjects("a"), client.WithRules(client.Rules{MessageTTL: time.Hour})}
	s := must(clientOf(t, nodes...).Subscribe(ctx, "jobs", options...))
	got := map[message.ID]int{}
	consumed := make(chan error)
	go func() {
		consumed <- s.Consume(ctx, func(_ context.Context, d client.Delivery) error { got[d.ID()]++; return nil })
	}()
	var ids [2][]message.ID
	var publishers sync.WaitGroup
	for i, subject := range []string{"a", "b"} {
		publishers.Go(func() {
			for range 150 {
				ids[i] = append(ids[i], must(c.Publish(ctx, "jobs", about(subject))).ID)
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	time.Sleep(300 * time.Millisecond)
	before := must(c.Admin().Store(ctx, "jobs")).LastID
	must(c.ChangeDurable(ctx, "jobs", "work", client.Subjects("a", "b"), client.WithRules(client.Rules{MessageTTL: 2 * time.Hour, Priorities: 2})))
	after := must(c.Admin().Store(ctx, "jobs")).LastID
	time.Sleep(300 * time.Millisecond)
	old := leader(t, nodes)
	networkOf(t).Set(testnet.Around(old.config.Name), testnet.Link{Silent: true})
	publishers.Wait()
	time.Sleep(30 * time.Second)
	if err := errors.Join(s.Err(), s.Drain(ctx), <-consumed); err != nil {
		t.Fatal(err)
	}
	if before == 0 || after >= slices.Max(ids[1]) || s.Rules().MessageTTL != 2*time.Hour {
		t.Fatalf("the change came between %v and %v, and the subscription knows %v", before, after, s.Rules())
	}
	for i := range ids {
		for _, id := range ids[i] {
			if wanted := i == 0 || id > after; got[id] > 1 || wanted && got[id] == 0 || i == 1 && id <= before && got[id] > 0 {
				t.Errorf("message %v of publisher %d came %d times; the change came between %v and %v", id, i, got[id], before, after)
			}
		}
	}
}

func TestTemporaryDurableReturnsWithItsChanges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTemporaryDurableReturnsWithItsChanges)
}

func testTemporaryDurableReturnsWithItsChanges(t *testing.T) {
	n := start(t, ownRealm)
	c, admin, ctx := clientOf(t, n), admin.New(clientOf(t, n)), t.Context()
	s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared(), client.Subjects("a"), client.WithRules(client.Rules{DurableTTL: time.Second})))
	want := must(c.ChangeDurable(ctx, "jobs", "work", client.Subjects("a", "b"), client.WithRules(client.Rules{DurableTTL: 2 * time.Second})))
	must(c.Publish(ctx, "jobs", about("a")))
	id := must(admin.Durable(ctx, "jobs", "work")).Subscribed[0].Client
	must(n.admin.DisconnectClient(ctx, &perdurepb.DisconnectClientRequest{Client: id, RefuseMs: 10000}))
	time.Sleep(8 * time.Second)
	wantError(t, second(admin.Durable(ctx, "jobs", "work")), client.ErrNoSuchDurable, "")
	time.Sleep(20 * time.Second)
	if d := must(admin.Durable(ctx, "jobs", "work")); s.Err() != nil || d.Matcher != want.Matcher || d.OwnRules != want.OwnRules || d.Pending != 0 {
		t.Errorf("%v, %+v", s.Err(), d)
	}
}

func TestSubscriberComparesASuccessorOfItsDurable(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSubscriberComparesASuccessorOfItsDurable)
}

func testSubscriberComparesASuccessorOfItsDurable(t *testing.T) {
	n := start(t, ownRealm)
	c, admin, ctx := clientOf(t, n), admin.New(clientOf(t, n)), t.Context()
	s := must(c.Subscribe(ctx, "jobs", client.Durable("work"), client.Shared(), client.Subjects("a"), client.WithRules(client.Rules{DurableTTL: time.Second})))
	id := must(admin.Durable(ctx, "jobs", "work")).Subscribed[0].Client
	must(n.admin.DisconnectClient(ctx, &perdurepb.DisconnectClientRequest{Client: id, RefuseMs: 10000}))
	time.Sleep(8 * time.Second)
	if !must(admin.EnsureDurable(ctx, "jobs", "work", client.Shared(), client.Subjects("b"))) {
		t.Fatal("the first durable has not expired")
	}
	time.Sleep(20 * time.Second)
	wantError(t, s.Err(), client.ErrMatcherMismatch, "")
}

func TestUsersDoNotShareAPool(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUsersDoNotShareAPool)
}

func testUsersDoNotShareAPool(t *testing.T) {
	r := startReviewed(t)
	join := func(user, durable string, version, limit uint64) *subscribing {
		s := &subscribing{t: t, stream: must(r.messages.Subscribe(r.with(r.bearer(user, time.Hour))))}
		s.say(&perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: durable, Idle: true}})
		pool := &perdurepb.PoolState{Id: 7, Stream: 1, Version: version, Limit: limit, Streams: []uint64{1}}
		s.say(&perdurepb.SubscribeRequest{Steer: &perdurepb.Steer{Token: 1, Shift: 10, Pool: pool}})
		if opened, answer := s.frame(), s.frame(); opened.GetOpened() == nil || answer.GetSteered() == nil {
			t.Fatal(opened, answer)
		}
		return s
	}
	join("app", "idle", 5, 0)
	s := join("root", "kept", 1, 1)
	must(r.connect("app").Publish(r.ctx(), "flights", about("a")))
	s.receive(1)
}
