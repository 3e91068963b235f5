package topology

import "testing"

// After a load into running servers, a gateway takes a new id, and closes its connections. Their consumers have not left on purpose.
func TestConsumerOfFormerIDDeletesNoQueue(t *testing.T) {
	s := newStored(t)
	s.must(func(e *Editor) error { return e.declare(Declaration{Name: "q", Durable: true, AutoDelete: true}) })
	s.must(func(e *Editor) error {
		_, err := e.AddConsumer("q", Consumer{ID: "c", Owner: Owner{"d1", 1}})
		return err
	})
	err := s.change("d2", func(e *Editor) error { return e.RemoveConsumers("c") })
	if q := s.Queue("q"); err != nil || q == nil || q.Abandoned || s.Consumers(q.ID) > 0 {
		t.Errorf("the queue is %+v, with the error %v", q, err)
	}
}
