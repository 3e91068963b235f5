package chaos

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// scene is a run without servers, in which a test plays the product. Its time is fake.
type scene struct {
	*life
	g      *ledger
	takers *takers
	answer published // of each publish
	result error     // of each publish and settlement
}

func (s *scene) publish(context.Context, string, string, string, ...*message.Message) (published, error) {
	return s.answer, s.result
}

func (s *scene) take(context.Context, string, string, int, time.Duration) ([]taken, error) {
	return nil, s.result
}

func (s *scene) settle(context.Context, string, string, verb, string, time.Duration) error {
	return s.result
}

// stores confirms a message of key k.
func (s *scene) stores(id message.ID) {
	_ = s.g.end(s.g.begin(s.life, "k"), id, nil) // returns nil
}

// lends answers a take that was asked some time ago with a message, under a lease of 10 s.
func (s *scene) lends(id message.ID, ago time.Duration) *holding {
	if s.g.bodies[id] == "" {
		s.stores(id)
	}
	return s.takers.took(s.life, []taken{{id: id, body: s.g.bodies[id]}}, time.Now().Add(-ago), 10*time.Second)[0]
}

// settles lets a worker settle a message with that result. Then a moment passes.
func (s *scene) settles(h *holding, v verb, result error) {
	s.result = result
	_ = s.takers.settle(s.life, s, h, v) // returns the result
	time.Sleep(time.Millisecond)
}

// sends confirms a parcel of two messages, as 1 and 2.
func (s *scene) sends() (*outbox, *parcel) {
	p := &parcel{key: "key", messages: []*message.Message{s.g.begin(s.life, "a"), s.g.begin(s.life, "b")}}
	o := &outbox{g: s.g, parcels: []*parcel{p}}
	s.answer = published{ids: []message.ID{1, 2}}
	if err := o.deliver(s.life, s, p); err != nil {
		s.t.Fatal(err)
	}
	return o, p
}

// audits lets an outbox audit a restored store that has the first n messages.
func (s *scene) audits(o *outbox, n int) {
	list := []stored{{id: 1, body: s.g.bodies[1]}, {id: 2, body: s.g.bodies[2]}}
	o.audit(&audit{run: s.run, ctx: s.ctx, restored: true}, s, list[:n])
}

// playScenes expects of each scene the violation in its field want, or none.
func playScenes(t *testing.T, scenes []script) {
	for _, c := range scenes {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &run{t: t, ctx: t.Context(), options: options{patience: time.Minute}}
				r.mu.counts = map[string]int{}
				s := &scene{life: &life{run: r, ctx: r.ctx, name: "actor", rng: r.rng("actor"), steps: new(atomic.Int64)}, g: r.ledger("store")}
				s.takers = &takers{from: s.g}
				c.act(s)
				r.decide(time.Now().Add(time.Hour))
				if found := r.mu.violations; (len(found) == 0) != (c.want == "") || slices.ContainsFunc(found, func(v violation) bool { return v.of != c.want }) {
					t.Errorf("the checks report %v, want %q", found, c.want)
				}
			})
		})
	}
}

// script is what happens in a scene.
type script struct {
	name string
	want invariant
	act  func(*scene)
}

func TestChecksOfLeases(t *testing.T) {
	const second = time.Second
	playScenes(t, []script{
		{"two holders", leaseHolds, func(s *scene) { s.lends(1, 0); time.Sleep(9 * second); s.lends(1, 0) }},
		{"after the lease", "", func(s *scene) { s.lends(1, 0); time.Sleep(10 * second); s.lends(1, 0) }},
		{"a late answer", "", func(s *scene) { s.lends(1, 0); s.lends(1, 11*second) }},
		{"after a release", "", func(s *scene) { s.settles(s.lends(1, 0), release, nil); s.lends(1, 0) }},
		{"an extension is lost", leaseHolds, func(s *scene) {
			s.settles(s.lends(1, 9*second), extend, nil)
			time.Sleep(5 * second)
			s.lends(1, 0)
		}},
		{"two messages of a shared durable", "", func(s *scene) { s.lends(1, 0); s.lends(2, 0) }},
		{"two takes of a standard durable", leaseHolds, func(s *scene) { s.takers.standard = true; s.lends(1, 0); s.lends(2, 0) }},
		{"a message returns", ackIsFinal, func(s *scene) { s.settles(s.lends(1, 0), ack, nil); s.lends(1, 0) }},
		{"a take beside the acknowledgement", "", func(s *scene) { s.settles(s.lends(1, 11*second), ack, nil); s.lends(1, second) }},
		{"an acknowledgement is refused", receiptWorks, func(s *scene) { s.settles(s.lends(1, 0), ack, client.ErrNotOwner) }},
		{"an extension is refused", receiptWorks, func(s *scene) { s.settles(s.lends(1, 0), extend, client.ErrNotOwner) }},
		{"a late acknowledgement is refused", "", func(s *scene) { s.settles(s.lends(1, 10*second), ack, client.ErrNotOwner) }},
		{"another lineage", receiptWorks, func(s *scene) { s.settles(s.lends(1, 0), ack, client.ErrEpochChanged) }},
		{"another lineage after a new epoch", "", func(s *scene) {
			s.docket.excuse(newHistory, "", time.Now())
			s.settles(s.lends(1, 0), ack, client.ErrEpochChanged)
		}},
		{"a message never comes", noLoss, func(s *scene) { s.lends(1, 0); s.stores(2); time.Sleep(second); s.takers.gotAll(s.run) }},
		{"a refused result is stored", notInvented, func(s *scene) {
			s.takers.to, s.result = s.ledger("results"), client.ErrConflict
			_ = s.takers.commit(s.life, s, s.lends(1, 0)) // returns the result
			for body := range s.takers.to.writes {
				s.takers.to.saw(7, []byte(body))
			}
		}},
	})
}

func TestChecksOfPublishKeys(t *testing.T) {
	repeat := func(again published, err error) func(*scene) {
		return func(s *scene) { _, p := s.sends(); p.judgeRepeat(s.run, again, err) }
	}
	misuse := func(result error) func(*scene) {
		return func(s *scene) { o, p := s.sends(); s.result = result; _ = o.misuse(s.life, s, p) }
	}
	playScenes(t, []script{
		{"a repeat", "", repeat(published{[]message.ID{1, 2}, true}, nil)},
		{"a repeat with other ids", keyIsKept, repeat(published{[]message.ID{3, 4}, true}, nil)},
		{"a repeat that counts as new", keyIsKept, repeat(published{[]message.ID{1, 2}, false}, nil)},
		{"a repeat is refused", keyIsKept, repeat(published{}, client.ErrConflict)},
		{"other content is refused", "", misuse(client.ErrConflict)},
		{"other content is accepted", keyIsKept, misuse(nil)},
		{"an earlier attempt is stored, too", storedOnce, func(s *scene) { s.sends(); s.g.saw(7, []byte(s.g.bodies[1])) }},
		{"a backup with the key", "", func(s *scene) { o, _ := s.sends(); s.answer.duplicate = true; s.audits(o, 2) }},
		{"a backup without the key", keyIsKept, func(s *scene) { o, _ := s.sends(); s.audits(o, 2) }},
		{"a backup with half a batch", backupIsComplete, func(s *scene) { o, _ := s.sends(); s.audits(o, 1) }},
	})
}

func TestChecksOverHTTP(t *testing.T) {
	ordered := func(first verb) func(*scene) {
		return func(s *scene) {
			s.takers.order = newKeys(s.g)
			s.settles(s.lends(1, 0), first, nil)
			s.lends(2, 0)
			s.takers.order.check(s.run)
		}
	}
	readAfter := func(outcome string) func(*scene) {
		return func(s *scene) {
			h := &calls{began: time.Now(), byKey: map[string][]porcupine.Operation{}}
			refusal := errorOfAnswer(503, []byte(`{"error":{"reason":"TIMEOUT","outcome":"`+outcome+`"}}`))
			_ = h.record("k", time.Now(), access{sets: true, next: "v"}, refusal) // returns the refusal
			_ = h.record("k", time.Now(), access{expects: true, was: "v"}, nil)
			h.check(s.run)
		}
	}
	playScenes(t, []script{
		{"a key in order", "", ordered(ack)},
		{"a message overtakes", keyOrder, ordered(nack)},
		{"an unknown write is read", "", readAfter("unknown")},
		{"a write that was not done is read", linearizable, readAfter("not_done")},
		{"an error without a reason", clientsContinue, func(s *scene) { s.judge(s.endure(errorOfAnswer(500, []byte("panic")))) }},
		{"an unsupported call", clientsContinue, func(s *scene) { s.judge(s.endure(client.ErrUnsupported)) }},
	})
}
