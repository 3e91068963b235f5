package importer

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/message"
)

// A durable that refuses never takes a batch above its limit. But one tiny queue must not make all batches of its store tiny.
//
// So a limit bounds only the batches with a line for its durable. The session file keeps the bounds of the first run, because the next
// run must cut the same batches. If line 500 of 1,000 is for a queue with a limit of 1, the batches end after the lines 499, 500 and 1,000.

// bound limits the size of a batch. 0 is no limit.
type bound struct {
	Messages int `json:"messages,omitempty"`
	Bytes    int `json:"bytes,omitempty"`
}

// boundFor returns how much of two limits one batch may use.
func boundFor(messages, bytes uint64) bound {
	return bound{quarter(messages, client.DefaultBatchTarget/4), quarter(bytes, message.MaxBatchSize)}
}

// and returns the bound that keeps to both.
func (b bound) and(o bound) bound {
	lowest := func(x, y int) int { return min(cmp.Or(x, y), cmp.Or(y, x)) }
	return bound{lowest(b.Messages, o.Messages), lowest(b.Bytes, o.Bytes)}
}

// refusing has the bounds of the durables that refuse, and that get only some messages.
type refusing struct {
	Matchers map[string]bound `json:"matchers,omitempty"`
	Queues   map[string]bound `json:"queues,omitempty"` // by name
	Fields   map[string]bound `json:"fields,omitempty"` // of the same queues, for lines that name no durables
}

// addRefusing notes a durable that refuses. queues says that its store belongs to a virtual host.
func (l *durableLimits) addRefusing(d *client.DurableInfo, queues bool) {
	b := boundFor(uint64(d.Rules.MessageLimit), uint64(d.Rules.ByteLimit))
	if b == (bound{}) || cmp.Or(d.Matcher, "{}") == "{}" {
		l.all = l.all.and(b)
		return
	}
	if l.some == nil {
		l.some = &refusing{map[string]bound{}, map[string]bound{}, map[string]bound{}}
	}
	if queue, id := queuename.Split(d.Name); queues && id != "" {
		l.some.Queues[queue], l.some.Fields[queuename.FieldPrefix+id] = b.and(l.some.Queues[queue]), b
	} else {
		l.some.Matchers[d.Matcher] = b.and(l.some.Matchers[d.Matcher])
	}
}

// bounds finds the bound of each line. The goroutine that reads the input owns it.
type bounds struct {
	all bound
	refusing
	matchers map[*message.Matcher]bound
	single   message.Builder
	encoded  []byte
}

// follow takes the bounds from the head of a session.
func (b *bounds) follow(head sessionHead) error {
	b.all, b.refusing = bound{head.MostMessages, head.MostBytes}, *cmp.Or(head.Refusing, &refusing{})
	b.matchers = map[*message.Matcher]bound{}
	b.single.SetMaxMessageSize(message.HardMaxMessageSize)
	for text, limit := range b.Matchers {
		m, err := message.ParseStoredMatcher(text)
		if err != nil {
			return refusal(invalidArgument, err, "the session file has a wrong matcher: %v; remove the file, or give another", err)
		}
		b.matchers[m] = limit
	}
	return nil
}

// of returns the bound for a batch with a message. durables are those that its line names, or nil.
func (b *bounds) of(m *message.Message, durables []string) bound {
	limit := b.all
	for _, name := range durables {
		queue, _ := queuename.Split(name)
		limit = limit.and(b.Queues[queue])
	}
	if durables == nil && len(b.Fields) > 0 {
		if at := slices.IndexFunc(m.Fields, isAddress); at >= 0 { // such a line has at most one
			limit = limit.and(b.Fields[m.Fields[at].Name])
		}
	}
	if len(b.matchers) == 0 {
		return limit
	}
	b.single.Reset()
	if b.single.Add(m) != nil {
		return limit // the batch refuses it too
	}
	b.encoded = b.single.AppendTo(b.encoded[:0], message.Options{})
	batch, err := message.OpenBatch(b.encoded)
	for matcher, its := range b.matchers {
		if err != nil || matcher.Match(batch, 0) {
			limit = limit.and(its)
		}
	}
	return limit
}
