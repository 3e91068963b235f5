package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/queuename"
	"github.com/perdure/perdure/internal/tray"
	"github.com/perdure/perdure/message"
)

// A message of a virtual host has a field for each queue that it was routed to, also for those that have acknowledged it since.
// A server cannot tell its import from a new publish. Only the line knows which queues still had the message.
//
// So an import gives a message exactly the fields of the queues under "durables", and finds these queues by their names. For example, billing and mail
// got an order, and billing has acknowledged it. The line lists the durable of mail, so only mail gets the order, even if it was declared again meanwhile.

// addressing gives the messages of an input their queues. The goroutine that reads the input owns it.
type addressing struct {
	// find returns the present durable of a name. It is nil in a check, which asks no server.
	find   func(name string) (*client.DurableInfo, error)
	fields map[string]string // of the present queues, by the durables of the input
}

// addressingOf returns nil unless the target has queues. c may be nil.
func addressingOf(ctx context.Context, c *client.Client, to *Target) *addressing {
	if !to.queues {
		return nil
	}
	a := &addressing{fields: map[string]string{}}
	if c != nil {
		a.find = func(name string) (*client.DurableInfo, error) { return c.Admin().Durable(ctx, to.Store, name) }
	}
	return a
}

// address replaces the queues of the message that was read last.
func (b *batcher) address(m *message.Message) error {
	durables, err := b.in.Durables()
	if err != nil {
		return err
	}
	fields := slices.DeleteFunc(slices.Clone(m.Fields), isAddress)
	if had := len(m.Fields) - len(fields); durables == nil && had > 1 {
		return refusal(invalidArgument, nil, "line %d was routed to %d queues, and does not say which of them still want it; "+
			`make the file with perdure store export, or give the line "durables": ["QUEUE#ID"]`, b.first, had)
	}
	if durables == nil {
		return nil
	}
	m.Fields = fields
	for _, durable := range durables {
		field, err := b.queues.fieldFor(durable)
		if err != nil {
			return fmt.Errorf("line %d: %w", b.first, err)
		}
		if field != "" {
			m.SetBool(field, true)
		}
	}
	return nil
}

// isAddress reports whether a field gives its message to a queue or a tray.
func isAddress(f message.Field) bool {
	kind, id, _ := strings.Cut(f.Name, ".")
	door, _, _ := strings.Cut(id, "-")
	return queuename.IsDoor(door) && (kind+"." == queuename.FieldPrefix || f.Name == tray.Tray{ID: id}.Field())
}

// fieldFor returns the field for the messages of a durable, or "" if that has a matcher of its own. A waiting letter goes to the queue for which it waited.
// Without a queue of that name, fieldFor returns the former field, and the store reports the message as unwanted.
func (a *addressing) fieldFor(durable string) (string, error) {
	if field, ok := a.fields[durable]; ok {
		return field, nil
	}
	queue, id := queuename.Split(durable)
	if t, ok := tray.Parse(durable); ok {
		if t.ToID == "" {
			return t.Field(), nil
		}
		queue, id = t.To, t.ToID
	}
	if id == "" {
		return "", nil
	}
	if a.find != nil && queue != "" && len(queue) < queuename.MaxStem {
		d, err := a.find(queue)
		if err != nil && !errors.Is(err, client.ErrNoSuchDurable) {
			return "", err
		}
		if err == nil && d.Name != queue {
			_, id = queuename.Split(d.Name)
		}
	}
	a.fields[durable] = queuename.FieldPrefix + id
	return a.fields[durable], nil
}
