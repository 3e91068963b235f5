package topology

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testtier"
)

func codeOf(err error) wire.Code {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Code
	}
	return 0
}

// args returns a table of names and values. A value is a string, an int, a bool or a wire.Value.
func args(pairs ...any) wire.Table {
	var fields []wire.Field
	for pair := range slices.Chunk(pairs, 2) {
		f := wire.Field{Name: pair[0].(string)}
		switch v := pair[1].(type) {
		case string:
			f.Value = wire.String(v)
		case int:
			f.Value = wire.Int(int64(v))
		case bool:
			f.Value = wire.Bool(v)
		default:
			f.Value = v.(wire.Value)
		}
		fields = append(fields, f)
	}
	return wire.NewTable(fields...)
}

// stored plays the map and its gateways.
type stored struct {
	*Topology
	t    *testing.T
	what string
	ids  int
	// room, if set, returns how many keys the other operations of a transaction have left to this one.
	room func() int
}

func newStored(t *testing.T) *stored { return &stored{Topology: New("/"), t: t} }

func (s *stored) newID() string {
	s.ids++
	return fmt.Sprint("door-", s.ids)
}

// change repeats an operation as a host does, and checks the state after each transaction.
func (s *stored) change(gateway string, do func(*Editor) error) error {
	s.t.Helper()
	for {
		before := s.Clone()
		e := s.Edit(gateway, s.newID)
		if e.Gateway(gateway) == nil {
			e.AddGateway("server")
		}
		if s.room != nil {
			for i := len(e.undo) + s.room(); i < stepKeys; i++ {
				e.undo[padding[i]] = ""
			}
		}
		edits := e.Edits()
		err := do(e)
		if again := errors.Is(err, ErrAgain); err != nil && !again && (e.Edits() > edits || codeOf(err) == 0) {
			s.t.Fatalf("%s: %d edits, and the error %v", s.what, e.Edits()-edits, err)
		}
		s.sameAs(s.Clone(), "within the editor")
		changes := e.Finish()
		s.sameAs(before, "after Finish")
		s.Apply(changes)
		s.sameAs(s.Clone(), "after Apply")
		if s.checkRules(); len(changes) > 2*stepKeys {
			s.t.Fatalf("%s: a transaction has %d keys", s.what, len(changes))
		}
		if !errors.Is(err, ErrAgain) {
			return err
		}
	}
}

var padding = func() (keys []string) {
	for i := range stepKeys {
		keys = append(keys, fmt.Sprint(i)) // Apply ignores them
	}
	return keys
}()

func (s *stored) must(do func(*Editor) error) {
	s.t.Helper()
	if err := s.change("d1", do); err != nil {
		s.t.Fatal(err)
	}
}

// sameAs compares all indexes with those of a topology that was built from entries alone, as a gateway that starts does.
func (s *stored) sameAs(fresh *Topology, when string) {
	s.t.Helper()
	ours, theirs := *s.Topology, *fresh
	ours.router, theirs.router = routing.Router{}, routing.Router{} // its empty maps may be nil or not
	if !reflect.DeepEqual(ours, theirs) {
		s.t.Fatalf("%s, %s: the state is\n%+v\nand its entries give\n%+v", s.what, when, ours, theirs)
	}
	for name := range s.exchanges {
		for _, key := range []string{"k", "l", "q1"} {
			if got, want := s.router.Route(nil, name, []string{key}, ""), fresh.router.Route(nil, name, []string{key}, ""); !slices.Equal(got, want) {
				s.t.Fatalf("%s, %s: %q routes %s to %v, want %v", s.what, when, name, key, got, want)
			}
		}
	}
}

func (s *stored) checkRules() {
	s.t.Helper()
	require := func(holds bool, rule string, entry any) {
		if !holds {
			s.t.Fatalf("%s: %+v breaks the rule: %s", s.what, entry, rule)
		}
	}
	for id, b := range s.bindings {
		require(s.Exchange(b.Source) != nil && s.bound[b] == id, "a binding has its source, and exists once", b)
		require(b.Target.Exchange && s.Exchange(b.Target.Name) != nil || !b.Target.Exchange && s.QueueByID(b.Target.Name) != nil, "a binding has its target", b)
	}
	for c := range s.AllConsumers() {
		require(s.QueueByID(c.Queue) != nil && s.Gateway(c.Owner.Gateway) != nil, "a consumer has its queue and its gateway", c)
		require(!c.Exclusive || s.Consumers(c.Queue) == 1, "an exclusive consumer is alone", c)
		require(s.queues[c.Queue].Owner == Owner{} || s.queues[c.Queue].Owner == c.Owner, "only its owner uses an exclusive queue", c)
	}
	for _, q := range s.queues {
		require(q.Gone || s.Queue(q.Name) == q, "a name has one queue", q)
		require(q.Gone || q.Owner == Owner{} || s.Gateway(q.Owner.Gateway) != nil, "an exclusive queue has its gateway", q)
		if q.Gone {
			continue // its consumers go in further steps
		}
		active, want := 0, s.Consumers(q.ID)
		for id := range s.consuming[q.ID] {
			if _, is := s.ConsumerState(id); is {
				active++
			}
		}
		require(q.SingleActive && active == min(want, 1) || !q.SingleActive && active == want, "one consumer is active, or all", q)
	}
}

// declare is what a host does for queue.declare.
func (e *Editor) declare(d Declaration) error {
	q, err := e.CheckDeclaration(&d)
	if err == nil && q.ID == "" {
		q.ID = e.newID()
		e.PutQueue(*q)
	}
	return err
}

func toExchange(source, target string) routing.Binding {
	return routing.Binding{Source: source, Key: "k", Target: routing.Target{Name: target, Exchange: true}}
}

// operation returns a random operation of a connection.
func (s *stored) operation(r *rand.Rand, by Owner) func(*Editor) error {
	of := func(all ...string) string { return append(all, "")[r.IntN(max(len(all), 1))] }
	exchange, queue := of("x1", "x2", "x3", "x4", "amq.direct"), of("q1", "q2", "q3")
	b := routing.Binding{Source: exchange, Key: of("k", "k", "l"), Target: routing.Target{Name: queue}}
	if r.IntN(2) == 0 {
		b = toExchange(exchange, of("x1", "x2", "x3", "x4"))
	}
	id, consumer, often, rarely := of(slices.Sorted(maps.Keys(s.queues))...), of(slices.Sorted(maps.Keys(s.consumers))...), r.IntN(4) > 0, r.IntN(4) == 0
	switch n := r.IntN(100); {
	case n < 20:
		x := Exchange{Name: exchange, Type: of(routing.Direct, routing.Fanout, routing.Topic), AutoDelete: often, Args: args(alternateExchange, of("x1", "x9"))}
		return func(e *Editor) error { return e.DeclareExchange(x) }
	case n < 32:
		table := args("x-single-active-consumer", r.IntN(2) == 0, "x-expires", 1000)
		return func(e *Editor) error {
			return e.declare(Declaration{Name: queue, Exclusive: rarely, AutoDelete: often, Args: table, By: by})
		}
	case n < 60:
		return func(e *Editor) error { return e.Bind(b, by) }
	case n < 70:
		return func(e *Editor) error { return e.Unbind(b, by) }
	case n < 74:
		return func(e *Editor) error { return e.DeleteExchange(exchange, rarely) }
	case n < 77:
		return func(e *Editor) error { return e.DeleteQueue(id) }
	case n < 87:
		c := Consumer{ID: s.newID(), Owner: by, Exclusive: rarely}
		return func(e *Editor) error {
			_, err := e.AddConsumer(queue, c)
			return err
		}
	case n < 92:
		return func(e *Editor) error { return e.RemoveConsumers(consumer) }
	case n < 95:
		return func(e *Editor) error { return e.Forget([]string{id}) }
	case n < 96:
		return func(e *Editor) error { return e.DeleteExclusiveQueues(by) }
	case n < 97:
		return func(e *Editor) error { return e.RemoveGateway(by.Gateway) }
	}
	policy := args(alternateExchange, of("x2", "x3"))
	return func(e *Editor) error { // as an import does
		if x := e.Exchange(exchange); x != nil && x.ID != "" {
			changed := *x
			changed.Policy = policy
			e.PutExchange(changed)
		}
		return nil
	}
}

// Two topologies get the same operations. One has room for only a few keys in each transaction, and must reach the same state.
func TestSeededEdits(t *testing.T) {
	for seed := range testtier.Size[uint64](6, 1000) {
		r, whole, cut := rand.New(rand.NewPCG(seed, 0)), newStored(t), newStored(t)
		cut.room = func() int { return 1 + r.IntN(3) }
		for step := range 150 {
			by, choice := Owner{fmt.Sprint("d", r.IntN(2)), r.Int64N(2)}, r.Uint64()
			var codes []wire.Code
			for _, s := range []*stored{whole, cut} {
				s.what = fmt.Sprintf("seed %d, step %d", seed, step)
				codes = append(codes, codeOf(s.change(by.Gateway, s.operation(rand.New(rand.NewPCG(choice, 0)), by))))
			}
			if codes[0] != codes[1] || !slices.Equal(whole.living(), cut.living()) {
				t.Fatalf("%s: one transaction gives %v and %v; several give %v and %v", whole.what, codes[0], whole.living(), codes[1], cut.living())
			}
		}
	}
}

func (s *stored) living() []string {
	return slices.Concat(slices.Sorted(maps.Keys(s.entries)), slices.Sorted(maps.Keys(s.named)))
}

func TestChangedExchangeKeepsItsBindings(t *testing.T) {
	s := newStored(t)
	s.must(func(e *Editor) error {
		return errors.Join(e.DeclareExchange(Exchange{Name: "x", Type: routing.Fanout}), e.declare(Declaration{Name: "q"}),
			e.Bind(routing.Binding{Source: "x", Target: routing.Target{Name: "q"}}, Owner{}))
	})
	s.must(func(e *Editor) error {
		x := *e.Exchange("x")
		x.Policy = args(alternateExchange, "other")
		e.PutExchange(x)
		return nil
	})
	if got := s.Router().Route(nil, "x", []string{""}, ""); len(got) != 1 {
		t.Errorf("the exchange routes to %v", got)
	}
}

// Exchanges with auto-delete go with their last binding, however the transactions are cut.
func TestAutoDeleteCascades(t *testing.T) {
	for what, c := range map[string]struct {
		bindings string // pairs of a source and a target
		do       func(*Editor) error
		left     int // exchanges
	}{
		"a chain":           {"ab bc cd", func(e *Editor) error { return e.Unbind(toExchange("c", "d"), Owner{}) }, 1},
		"a cycle":           {"ab bc ca db", func(e *Editor) error { return e.Unbind(toExchange("a", "b"), Owner{}) }, 0},
		"a loop":            {"aa ba", func(e *Editor) error { return e.Unbind(toExchange("a", "a"), Owner{}) }, 2},
		"a deleted middle":  {"ac bc cd", func(e *Editor) error { return e.DeleteExchange("c", false) }, 1},
		"a deleted cycle":   {"ab ba ca db", func(e *Editor) error { return e.DeleteExchange("a", false) }, 0},
		"another way stays": {"ab ad bc", func(e *Editor) error { return e.DeleteExchange("c", false) }, 2},
	} {
		for room := 1; room < 10; room++ {
			s := newStored(t)
			s.what = fmt.Sprintf("%s with room for %d keys", what, room)
			for _, name := range []string{"a", "b", "c", "d"} {
				s.must(func(e *Editor) error {
					return e.DeclareExchange(Exchange{Name: name, Type: routing.Fanout, AutoDelete: true})
				})
			}
			for pair := range strings.FieldsSeq(c.bindings) {
				s.must(func(e *Editor) error { return e.Bind(toExchange(pair[:1], pair[1:]), Owner{}) })
			}
			s.room = func() int { return room }
			if s.must(c.do); len(s.exchanges)-len(New("").exchanges) != c.left {
				t.Errorf("%s: the exchanges are %q", s.what, slices.Sorted(maps.Keys(s.exchanges)))
			}
		}
	}
}

func TestLargeDeletionTakesSeveralTransactions(t *testing.T) {
	s := newStored(t)
	s.must(func(e *Editor) error { return e.declare(Declaration{Name: "q"}) })
	for part := range 3 {
		s.must(func(e *Editor) (err error) {
			for i := 0; err == nil && !e.Full(); i++ {
				err = e.Bind(routing.Binding{Source: "amq.direct", Key: fmt.Sprint(part, i), Target: routing.Target{Name: "q"}}, Owner{})
			}
			return err
		})
	}
	id := s.Queue("q").ID
	s.must(func(e *Editor) error { return e.DeleteQueue(id) })
	s.must(func(e *Editor) error { return errors.Join(e.Forget([]string{id}), e.RemoveGateway("d1")) })
	s.sameAs(New("/"), "at the end")
}

// The values are stored, so they can never change.
func TestFormatOfEntries(t *testing.T) {
	s := newStored(t)
	s.Apply(Changes{
		"d/d1": string(args("server", "s1", "of a later version", 1)),
		"x/1":  string(args("name", "x", "type", "topic", "durable", true, "auto-delete", true, "internal", true, "args", wire.Nested(args("a", 1)))),
		"q/2":  string(args("name", "q", "auto-delete", true, "door", "d1", "connection", 7, "policy", wire.Nested(args("x-max-length", 3)), "uses", 2)),
		"q/3":  string(args("name", "q", "durable", true, "gone", true)),
		"b/4":  string(args("source", "x", "target", "2", "key", "k.#")),
		"b/5":  string(args("source", "amq.fanout", "target", "x", "to-exchange", true)),
		"c/6":  string(args("queue", "2", "door", "d1", "connection", 7, "name", "n", "channel", 1, "tag", "t", "exclusive", true, "no-ack", true, "turn", 4)),
		"z/7":  "a kind of a later version",
	})
	s.checkRules()
	q := s.Queue("q")
	for _, pair := range [][2]any{
		{*s.Gateway("d1"), Gateway{ID: "d1", Server: "s1"}},
		{*s.Exchange("x"), Exchange{ID: "1", Name: "x", Type: "topic", Durable: true, AutoDelete: true, Internal: true, Args: args("a", 1)}},
		{[]any{q.ID, q.AutoDelete, q.Owner, q.MaxLength, q.Uses}, []any{"2", true, Owner{"d1", 7}, int64(3), int64(2)}},
		{[]bool{s.QueueByID("3").Gone, s.QueueByID("3").Durable}, []bool{true, true}},
		{*s.consumers["6"], Consumer{ID: "6", Queue: "2", Owner: q.Owner, Name: "n", Channel: 1, Tag: "t", Exclusive: true, NoAck: true, Turn: 4}},
		{s.Router().Route(nil, "amq.fanout", []string{"k.l"}, ""), []string{"2"}},
	} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("got %+v, want %+v", pair[0], pair[1])
		}
	}
	snapshot := Changes{}
	s.Complete(snapshot)
	if queues := s.Apply(snapshot); !slices.Equal(queues, []string{"2", "3"}) {
		t.Errorf("an empty snapshot changes the queues %v", queues)
	}
	s.sameAs(New("/"), "after an empty snapshot")
}

func TestDurableNames(t *testing.T) {
	const id = "tej7m2ec6e-1"
	for name, want := range map[string]string{
		"work": "work#", "a#b-c": "a#b-c#", "_own": "%5Fown#", "a" + strings.Repeat("ä", 127): "a" + strings.Repeat("ä", 99) + "?#",
	} {
		got := (&Queue{ID: id, Name: name}).DurableName()
		if found := queuename.IDOf(got); got != want+id || found != id || queuename.GatewayOf(found) != "tej7m2ec6e" {
			t.Errorf("%q has the durable %q, of the queue %q", name, got, found)
		}
	}
	for _, foreign := range []string{"", "a-b", "a#b", "a#b-c"} {
		if found := queuename.IDOf(foreign); found != "" {
			t.Errorf("%q is of the queue %q", foreign, found)
		}
	}
}

// The gateway of a long deletion may crash after its first step.
func TestNoQueueSurvivesWithPartOfItsBindings(t *testing.T) {
	s := newStored(t)
	step := func(do func(*Editor) error) error {
		e := s.Edit("door", s.newID)
		defer func() { s.Apply(e.Finish()) }()
		return do(e)
	}
	err := step(func(e *Editor) (err error) {
		e.PutQueue(Queue{ID: "door-q", Name: "work"})
		for i := 0; i < stepKeys+200 && err == nil; i++ {
			err = e.Bind(routing.Binding{Source: "amq.direct", Key: fmt.Sprint(i), Target: routing.Target{Name: "work"}}, Owner{})
		}
		return err
	})
	if again := step(func(e *Editor) error { return e.DeleteQueue("door-q") }); err != nil || !errors.Is(again, ErrAgain) || s.Queue("work") != nil {
		t.Fatalf("after %v and %v, the queue is %v", err, again, s.Queue("work"))
	}
	for b := range s.AllBindings() {
		if to := s.Router().Route(nil, b.Source, []string{b.Key}, ""); len(to) > 0 {
			t.Fatalf("a binding of the deleted queue routes to %v", to)
		}
	}
	if err := step(func(e *Editor) error { return e.Forget([]string{"door-q"}) }); err != nil || len(s.entries) > 0 {
		t.Errorf("%d entries stay: %v", len(s.entries), err)
	}
}
