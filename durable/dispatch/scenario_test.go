package dispatch

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/scripttest"

	"github.com/perdure/perdure/message"
)

// TestScenarios runs the scripts in testdata. Times are multiples of DelayStep.
func TestScenarios(t *testing.T) {
	scripttest.Run(t, func() func(*scripttest.Command) {
		s := &script{rec: newRecord()}
		return func(c *scripttest.Command) {
			s.Command = c
			c.Check(s.run(c.Verb))
			c.Check(s.d.check())
		}
	})
}

// script is a scenario that runs.
type script struct {
	*scripttest.Command
	rec *record
	d   *Dispatcher
}

func (s *script) run(verb string) error {
	switch verb {
	case "standard": // a new leader's dispatcher over the same record
		s.d = New(Standard, s.rec)
	case "shared":
		s.d = New(Shared, s.rec)
	case "publish": // batches, messages in each, bytes of each message
		for range s.Num(0) {
			s.rec.publish(int(s.Num(1)), uint32(s.Num(1)*s.Num(2)), nil)
		}
		s.d.Added()
	case "attach": // subscriber, messages, bytes
		if err := s.d.Attach(s.Num(0), Credit{s.Num(1), s.Num(2)}); errors.Is(err, ErrAttached) {
			s.Printf("%v", err)
		}
	case "grant":
		s.d.Grant(s.Num(0), Credit{s.Num(1), s.Num(2)})
	case "detach":
		s.Printf("release %v", s.d.Detach(s.Num(0), nil))
	case "ack": // subscriber, range
		first, last := s.ids(1)
		runs, verdict := s.d.Ack(s.Num(0), first, last, nil)
		s.Printf("settle %v, %s", runs, [...]string{"ok", "not owner"}[verdict])
	case "nack": // subscriber, range, not before
		first, last := s.ids(1)
		runs, verdict := s.d.Nack(s.Num(0), first, last, int64(s.Num(2))*DelayStep, nil)
		s.Printf("release %v, %s", runs, [...]string{"ok", "not owner"}[verdict])
	case "settled": // a settlement was applied
		s.rec.remove(s.ids(0))
		s.d.Gone(s.ids(0))
	case "vanish": // removed, and the dispatcher is not told
		s.rec.remove(s.ids(0))
	case "released": // a release was applied
		s.rec.release(s.ids(0))
		s.d.Released(s.ids(0))
	case "watermark": // what is wanted; with a number, what is applied
		s.rec.raise(message.ID(s.Num(0)))
		if w, ok := s.d.WantWatermark(); ok {
			s.Printf("wants %v", w)
		}
	case "next":
		s.deliver()
	case "where":
		s.Printf("%+v", s.d.Held())
	default:
		return errors.New("no such command")
	}
	return nil
}

func (s *script) deliver() {
	for _, d := range s.d.Next(int64(s.Num(0))*DelayStep, nil) {
		whole, counted := "", ""
		if d.Whole() {
			whole = ", whole batch"
		}
		if d.Counted {
			counted = ", counted"
		}
		var spans []string
		for _, sp := range d.Spans {
			spans = append(spans, fmt.Sprintf("{%d %d %d}", sp.First, sp.Last, sp.Ended))
		}
		s.Printf("to %d: %v (first, last, ended) for %d bytes%s%s", d.Sub, spans, d.Bytes, whole, counted)
	}
	if due := s.d.Deadline(); due > 0 {
		s.Printf("deadline %d", due/DelayStep)
	}
}

// ids is argument i as a range.
func (s *script) ids(i int) (first, last message.ID) {
	a, b, _ := strings.Cut(s.Args[i], "-")
	return message.ID(s.Number(a)), message.ID(s.Number(cmp.Or(b, a)))
}
