package bench

import "github.com/perdure/perdure/message"

// match publishes messages with a field whose values take turns. There is a durable for
// each value, and no subscriber.
func match(r *run) (*Figures, error) {
	matchers := max(1, r.load.Matchers)
	if err := r.feedAll(); err != nil {
		return nil, err
	}
	for _, f := range r.feeds {
		f.message.SetInt(matchedField, 0)
		f.prepare = func(m *message.Message, i int) {
			m.Fields[0].Value = message.Int(int64(i % matchers))
		}
	}
	r.publishUntilOver()
	f, err := r.window(r.confirmed)
	if err != nil {
		return nil, err
	}
	f.Matchers = matchers
	return r.finish(f)
}
