package importer

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// An import publishes, so the limits of durables hold for it. One that discards makes room for old lines with newer messages.
//
// So the import warns before the first batch that can pass such a limit. bounds.go handles the durables that refuse.
// If a queue with a limit of 10 has 8 messages, the warning comes before the third line for that queue.

// durableLimits is what the durables of a store had and allowed at one moment.
type durableLimits struct {
	durables mapping   // all of them
	all      bound     // of the refusing durables that get all messages
	some     *refusing // of the other ones; nil: there are none
	matching []*discarding
	queues   map[string]*discarding // by their fields
	ids      map[string]string      // of those queues, by name
}

// discarding is a durable that discards at its limits.
type discarding struct {
	client.DurableInfo
	title   string
	matcher *message.Matcher // nil for a queue
}

// ReadLimits lets Check warn of durables that would discard messages. Run reads the limits itself.
func (t *Target) ReadLimits(ctx context.Context, c *client.Client) error {
	l := &durableLimits{queues: map[string]*discarding{}, ids: map[string]string{}, durables: mapping{}}
	for d, err := range c.Admin().Durables(ctx, t.Store, "") {
		if err != nil {
			return err
		}
		l.durables[d.Name] = d.Type == client.KindMap.String()
		if d.Rules.Discard == client.DiscardRefuse {
			l.addRefusing(&d, t.queues)
			continue
		}
		if d.Rules.MessageLimit == 0 && d.Rules.ByteLimit == 0 {
			continue
		}
		if d.Rules.ByteLimit > 0 && d.Pending > 0 {
			if whole, err := c.Admin().Durable(ctx, t.Store, d.Name); err == nil { // it may have been deleted
				d = *whole
			}
		}
		if queue, id := queuename.Split(d.Name); t.queues && id != "" {
			l.queues[queuename.FieldPrefix+id], l.ids[queue] = &discarding{d, fmt.Sprintf("queue %q", queue), nil}, id
			continue
		}
		matcher, err := message.ParseStoredMatcher(cmp.Or(d.Matcher, "{}"))
		if err != nil {
			return err
		}
		l.matching = append(l.matching, &discarding{d, fmt.Sprintf("durable %q", d.Name), matcher})
	}
	t.limits = l
	return nil
}

// crowding counts what an input adds to the durables that discard. It ignores what subscribers take meanwhile.
type crowding struct {
	limits *durableLimits // nil: they are not known
	added  map[*discarding]addition
	warned int
}

type addition struct {
	messages, bytes uint64
	warned          bool
}

// warnOfLimits counts a batch that is about to be published.
func (i *Import) warnOfLimits(b *batch) error {
	c := &i.crowding
	if c.limits == nil || c.warned == len(c.limits.matching)+len(c.limits.queues) {
		return nil
	}
	var builder message.Builder
	builder.SetMaxMessageSize(message.HardMaxMessageSize)
	for _, m := range b.messages {
		if err := builder.Add(m); err != nil {
			return err
		}
	}
	encoded, err := message.OpenBatch(builder.AppendTo(nil, message.Options{}))
	if err != nil {
		return err
	}
	each := uint64((len(encoded.Bytes()) + len(b.messages) - 1) / len(b.messages))
	for at, m := range b.messages {
		for _, d := range c.limits.matching {
			if d.matcher.All() || d.matcher.Match(encoded, at) {
				i.add(d, each, b)
			}
		}
		for _, f := range m.Fields {
			if d := c.limits.queues[f.Name]; d != nil {
				i.add(d, each, b)
			}
		}
	}
	return nil
}

// add counts one message of a batch.
func (i *Import) add(d *discarding, bytes uint64, b *batch) {
	c := &i.crowding
	sum := c.added[d]
	if sum.warned {
		return
	}
	sum.messages, sum.bytes = sum.messages+1, sum.bytes+bytes
	var passed []string
	if limit := uint64(d.Rules.MessageLimit); limit > 0 && d.Pending+sum.messages > limit {
		passed = append(passed, usertext.Count(limit, "message"))
	}
	if limit := uint64(d.Rules.ByteLimit); limit > 0 && d.Bytes+sum.bytes > limit {
		passed = append(passed, usertext.Count(limit, "byte"))
	}
	sum.warned = len(passed) > 0
	c.added[d] = sum
	if !sum.warned {
		return
	}
	c.warned++
	victims := "its oldest messages, also if they are newer than the imported ones"
	if d.Rules.Discard == client.DiscardNewest {
		victims = "the further lines"
	}
	text := fmt.Sprintf("lines %d to %d can take %s beyond its limit of %s, and it had %s before the import; unless subscribers make room, it discards %s",
		b.first, b.last, d.title, strings.Join(passed, " and "), usertext.Count(d.Pending, "message"), victims)
	if i.options.OnWarning != nil {
		i.options.OnWarning(text)
	} else {
		i.warnings = append(i.warnings, text)
	}
}
