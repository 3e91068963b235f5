package topology

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// checkError checks the code and a part of the text. The text "" stands for no error.
func checkError(t *testing.T, err error, code wire.Code, says string) {
	t.Helper()
	if says == "" && err != nil || says != "" && (codeOf(err) != code || !strings.Contains(err.Error(), says)) {
		t.Errorf("got %v, want %d with %q", err, code, says)
	}
}

func TestArgumentsOfNewQueues(t *testing.T) {
	ofQuorum := args("x-queue-type", quorum)
	for table, says := range map[wire.Table]string{
		args("x-message-ttl", 0, "x-expires", 1, "x-max-length", 0, "x-max-priority", MaxPriority, "x-queue-mode", "lazy", "x-unknown", 1): "",
		ofQuorum + args("x-delivery-limit", -1, "x-dead-letter-strategy", "at-least-once"):                                                 "",

		args("x-message-ttl", -1):                                "x-message-ttl",
		args("x-message-ttl", "1"):                               "expected integer, got longstr",
		args("x-message-ttl", int(MaxTime.Milliseconds())+1):     "x-message-ttl",
		args("x-expires", 0):                                     "x-expires",
		args("x-max-length", -1):                                 "x-max-length",
		args("x-max-length-bytes", wire.Float(1)):                "x-max-length-bytes",
		args("x-max-priority", MaxPriority+1):                    "at most 255",
		args("x-overflow", "reject-publish-dlx"):                 "reject-publish-dlx",
		args("x-queue-type", "stream"):                           "x-queue-type",
		args("x-queue-type", 1):                                  "x-queue-type",
		args("x-max-age", "1D"):                                  "x-max-age",
		args("x-single-active-consumer", "true"):                 "x-single-active-consumer",
		args("x-delivery-limit", 1):                              "only for queues of the type quorum",
		ofQuorum + args("x-max-priority", 1):                     "only for queues of the type classic",
		args("x-dead-letter-routing-key", "k"):                   "routing_key_but_no_dlx_defined",
		args("x-dead-letter-exchange", 1):                        "x-dead-letter-exchange",
		args("x-dead-letter-exchange", "perdure:orders"):         "stands for an endpoint",
		args("x-dead-letter-exchange", strings.Repeat("x", 256)): "may have 255",
		args("note", strings.Repeat("x", MaxArguments)):          "the arguments have",
	} {
		_, err := New("/").CheckDeclaration(&Declaration{Name: "q", Durable: true, Args: table})
		checkError(t, err, wire.PreconditionFailed, says)
	}
	for says, d := range map[string]Declaration{
		"non-durable": {}, "auto-delete": {Durable: true, AutoDelete: true}, "exclusive-owner": {Durable: true, Exclusive: true},
		"server-named": {Durable: true, Generated: true},
	} {
		d.Name, d.Args = "q", ofQuorum
		_, err := New("/").CheckDeclaration(&d)
		checkError(t, err, wire.PreconditionFailed, says)
	}
}

func TestSettings(t *testing.T) {
	if s := settingsOf(""); s.TTL >= 0 || s.Expires >= 0 || s.ConsumerTimeout >= 0 || s.DeliveryLimit >= 0 || s.HasZeroLimit() || s.DeadLetters || s.Levels != 0 {
		t.Errorf("a queue without arguments has %+v", s)
	}
	got := settingsOf(args("x-queue-type", quorum, "x-single-active-consumer", true, "x-message-ttl", wire.Value{Kind: 's', Raw: "\x03\xe8"},
		"x-expires", 2000, "x-consumer-timeout", 1<<62, "x-max-length", 3, "x-max-length-bytes", 4, "x-overflow", "reject-publish",
		"x-max-priority", 5, "x-delivery-limit", 0, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", ""))
	want := Settings{
		Quorum: true, SingleActive: true, TTL: time.Second, Expires: 2 * time.Second, ConsumerTimeout: MaxTime, MaxLength: 3, MaxBytes: 4, Refuses: true,
		Levels: 6, DeadLetters: true, DeadKey: new(""),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEquivalenceOfQueues(t *testing.T) {
	s, ttl := newStored(t), args("x-message-ttl", 5)
	s.must(func(e *Editor) error {
		return e.declare(Declaration{Name: "q", Durable: true, Args: ttl + args("note", 1), Policy: args("x-max-length", 9)})
	})
	for d, says := range map[Declaration]string{
		{Durable: true, Args: ttl}: "",
		{Durable: true, Args: args("note", 2, "x-queue-type", classic, "x-message-ttl", wire.Value{Kind: 'B', Raw: "\x05"})}: "",

		{Args: ttl}: "inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'",
		{Durable: true, AutoDelete: true, Args: ttl}: "'auto_delete'",
		{Durable: true}: "received none but current is '5'",
		{Durable: true, Args: args("x-message-ttl", "5")}:         "'x-message-ttl'",
		{Durable: true, Args: ttl + args("x-expires", 1)}:         "received '1' but current is none",
		{Durable: true, Args: ttl + args("x-queue-type", quorum)}: "'x-queue-type'",
	} {
		d.Name = "q"
		q, err := s.CheckDeclaration(&d)
		if checkError(t, err, wire.PreconditionFailed, says); err == nil && q != s.Queue("q") {
			t.Errorf("%+v gives the new queue %+v", d, q)
		}
	}
}

func TestRefusals(t *testing.T) {
	s, owner, other := newStored(t), Owner{"d1", 1}, Owner{"d1", 2}
	x := Exchange{Name: "x", Type: routing.Headers, Internal: true}
	bind := func(source, queue string, table wire.Table) routing.Binding {
		return routing.Binding{Source: source, Args: table, Target: routing.Target{Name: queue}}
	}
	e := s.Edit("d1", s.newID)
	consume := func(c Consumer) error {
		_, err := e.AddConsumer("own", c)
		return err
	}
	for _, c := range []struct {
		err  error
		code wire.Code
		says string
	}{
		{err: e.declare(Declaration{Name: "own", Exclusive: true, By: owner})},
		{err: e.declare(Declaration{Name: "own", Exclusive: true, Durable: true, By: owner})},
		{e.declare(Declaration{Name: "own", Exclusive: true, By: other}), wire.ResourceLocked, "queue 'own'"},
		{e.declare(Declaration{Name: "own", By: owner}), wire.ResourceLocked, "queue 'own'"},
		{e.declare(Declaration{Name: "amq.q"}), wire.AccessRefused, "'amq.*'"},
		{e.declare(Declaration{Name: "perdure:q"}), wire.AccessRefused, "'perdure:*'"},
		{err: e.DeclareExchange(x)},
		{err: e.DeclareExchange(x)},
		{err: e.DeclareExchange(Exchange{Name: "amq.topic", Type: routing.Topic, Durable: true})},
		{e.DeclareExchange(Exchange{Name: "x", Type: routing.Topic}), wire.PreconditionFailed, "'type'"},
		{e.DeclareExchange(Exchange{Name: "x", Type: routing.Headers}), wire.PreconditionFailed, "'internal'"},
		{e.DeclareExchange(Exchange{Name: "x", Type: x.Type, Internal: true, Args: args(alternateExchange, "y")}), wire.PreconditionFailed, alternateExchange},
		{e.DeclareExchange(Exchange{Name: "y", Type: "x-random"}), wire.PreconditionFailed, "x-random"},
		{e.DeclareExchange(Exchange{Name: "amq.y", Type: routing.Topic}), wire.AccessRefused, "'amq.*'"},
		{e.DeleteExchange("amq.topic", false), wire.AccessRefused, "amq.topic"},
		{e.Publishable("x"), wire.AccessRefused, "internal"},
		{e.Bind(bind("", "own", ""), owner), wire.AccessRefused, "default exchange"},
		{e.Bind(bind("y", "own", ""), owner), wire.NotFound, "no exchange 'y'"},
		{e.Bind(bind("x", "q", ""), owner), wire.NotFound, "no queue 'q'"},
		{e.Bind(bind("x", "own", ""), other), wire.ResourceLocked, "queue 'own'"},
		{e.Bind(bind("x", "own", args("x-match", "some")), owner), wire.PreconditionFailed, "x-match"},
		{err: e.Bind(bind("x", "own", args("a", 1, "b", 2)), owner)},
		{e.DeleteExchange("x", true), wire.PreconditionFailed, "in use"},
		{err: e.Unbind(bind("x", "own", args("b", 2, "a", 1)), owner)},
		{err: e.DeleteExchange("x", true)},
		{consume(Consumer{ID: "c1", Owner: other}), wire.ResourceLocked, "queue 'own'"},
		{err: consume(Consumer{ID: "c1", Owner: owner, Exclusive: true})},
		{err: consume(Consumer{ID: "c1", Owner: owner, Exclusive: true})}, // after an unknown outcome
		{consume(Consumer{ID: "c2", Owner: owner}), wire.AccessRefused, "in exclusive use"},
	} {
		checkError(t, c.err, c.code, c.says)
	}
	e.bytes = MaxBytes
	checkError(t, e.declare(Declaration{Name: "q"}), wire.PreconditionFailed, "which is the limit")
	checkError(t, e.DeclareExchange(x), wire.PreconditionFailed, "which is the limit")
	checkError(t, e.Bind(bind("amq.direct", "own", ""), owner), wire.PreconditionFailed, "which is the limit")
}
