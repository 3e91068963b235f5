package bench

import (
	"fmt"

	"github.com/perdure/perdure/message"
)

// The values of Load.By.
const (
	ByValue   = "value"   // each durable wants one value of an integer field
	BySubject = "subject" // each durable has a pattern with a wildcard
)

// match publishes messages with a field whose values take turns. There is a durable for
// each value, and no subscriber.
func match(r *run) (*Figures, error) {
	matchers := max(1, r.load.Matchers)
	if err := r.feedInTurns(matchers, r.load.By == BySubject); err != nil {
		return nil, err
	}
	r.publishUntilOver()
	f, err := r.window(r.confirmed)
	if err != nil {
		return nil, err
	}
	if f.Matchers = matchers; r.load.By == BySubject {
		f.By = BySubject
	}
	return r.finish(f)
}

// rare publishes a backlog whose subjects take turns, with a durable for each. Then it drains
// the first of these durables. Its messages lie as far apart as they can.
func rare(r *run) (*Figures, error) {
	matchers, backlog := max(1, r.load.Matchers), r.load.backlog()
	if err := r.feedInTurns(matchers, true); err != nil {
		return nil, err
	}
	if err := r.publishMore("fill", backlog); err != nil {
		return nil, err
	}
	wanted := 0
	for i := range r.feeds { // each publisher begins with the first subject
		wanted += (share(backlog, len(r.feeds), i) + matchers - 1) / matchers
	}
	f, err := r.drain(func() error {
		_, err := r.consume(r.load.Endpoint, "match-0", 1)
		return err
	}, wanted)
	if f != nil {
		f.Backlog, f.Matchers = backlog, matchers
	}
	return f, err
}

// feedInTurns adds the load's publishers. Their messages have one field, with n values that take turns.
func (r *run) feedInTurns(n int, subjects bool) error {
	fields := make([]message.Field, n)
	for k := range fields {
		fields[k] = message.Field{Name: matchedField, Value: message.Int(int64(k))}
		if subjects {
			fields[k] = message.Field{Name: message.SubjectField, Value: message.String(fmt.Sprintf("bench.%d.new", k))}
		}
	}
	err := r.feedAll()
	for _, f := range r.feeds {
		f.prepare = func(m *message.Message, i int) { m.Fields = fields[i%n:][:1:1] }
	}
	return err
}
