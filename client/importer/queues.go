package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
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
	find    func(name string) (*client.DurableInfo, error)
	known   map[string]string            // in a check: the ids of some queues, by name
	fields  map[string]string            // of the present queues, by the durables of the input
	buffers map[string]deadletter.Buffer // by their fields
}

// addressingOf returns nil unless the target has queues. c may be nil.
func addressingOf(ctx context.Context, c *client.Client, to *Target) *addressing {
	if !to.queues {
		return nil
	}
	a := &addressing{fields: map[string]string{}, buffers: map[string]deadletter.Buffer{}}
	if c != nil {
		a.find = func(name string) (*client.DurableInfo, error) { return c.Admin().Durable(ctx, to.Store, name) }
	} else if to.limits != nil {
		a.known = to.limits.ids
	}
	return a
}

// address replaces the queues of the message that was read last. durables are those that its line names, or nil.
func (b *batcher) address(m *message.Message, durables []string) error {
	if _, delayed := m.Get(deadletter.FieldDelayedBy); delayed {
		m.SetBool(deadletter.FieldKept, true)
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

// isAddress reports whether a field gives its message to a queue or a dead-letter buffer.
func isAddress(f message.Field) bool {
	id, ok := strings.CutPrefix(f.Name, queuename.FieldPrefix)
	if !ok {
		id, ok = strings.CutPrefix(f.Name, deadletter.FieldPrefix)
	}
	return ok && queuename.IsGatewayID(queuename.GatewayOf(id))
}

// fieldFor returns the field for the messages of a durable, or "" if that has a matcher of its own.
func (a *addressing) fieldFor(durable string) (field string, err error) {
	if field, ok := a.fields[durable]; ok {
		return field, nil
	}
	if buffer, ok := deadletter.Parse(durable); ok {
		field, err = a.bufferField(buffer)
	} else if queue, id := queuename.Split(durable); id != "" {
		var present string
		present, err = a.idOf(queue)
		if present == "" && err == nil {
			err = a.need(queue, durable)
		}
		field = queuename.FieldPrefix + cmp.Or(present, id)
	}
	a.fields[durable] = field // an error ends the import
	return field, err
}

// need returns an error unless the former durable of a queue still exists. A durable has only the start of a long name, so idOf cannot find such a queue.
func (a *addressing) need(queue, durable string) error {
	if a.find == nil {
		return nil
	}
	_, err := a.find(durable)
	if !errors.Is(err, client.ErrNoSuchDurable) {
		return err
	}
	if len(queue) < queuename.MaxStem {
		return noQueue(queue)
	}
	return refusal("NO_SUCH_DURABLE", nil, "durable %q does not exist, and has only the start of its queue's name; "+
		"in the file, replace it with the queue's stored_as from perdure amqp queues -o json", durable)
}

// noQueue ends the import before the batch of the line. So a later run gives each queue its messages once.
func noQueue(queue string) error {
	return refusal("NO_SUCH_DURABLE", nil, "queue %q does not exist; declare it, for example with perdure amqp import, and repeat this import", queue)
}

// idOf returns the id of the queue that has a name now, or "".
func (a *addressing) idOf(queue string) (string, error) {
	if a.find == nil || queue == "" || len(queue) >= queuename.MaxStem {
		return a.known[queue], nil
	}
	d, err := a.find(queue)
	if errors.Is(err, client.ErrNoSuchDurable) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return queuename.IDOf(d.Name), nil
}

// bufferField lets dead letters wait again, between the queues that have the buffer's names now.
// Their target has no room for them: the same input fills it.
func (a *addressing) bufferField(former deadletter.Buffer) (string, error) {
	from, noSource := a.idOf(former.From)
	to, noTarget := a.idOf(former.To)
	if err := cmp.Or(noSource, noTarget); err != nil {
		return "", err
	}
	if a.find != nil && to == "" && former.ToID != "" && !former.Kept && !former.TargetIsCut() { // a gateway would drop them unseen
		return "", noQueue(former.To)
	}
	buffer := former
	buffer.FromID, buffer.ToID = cmp.Or(from, buffer.FromID), cmp.Or(to, buffer.ToID)
	if buffer != former { // the former dead-letter buffer may still exist, and must not get them too
		serial := fmt.Sprintf("%.6x", sha256.Sum256([]byte(buffer.Name())))
		buffer.ID = queuename.ID(queuename.GatewayOf(buffer.ID), serial)
	}
	a.buffers[buffer.Field()] = buffer
	return buffer.Field(), nil
}

// buffersOf returns the dead-letter buffers that get some of the messages. a may be nil.
func (a *addressing) buffersOf(messages []*message.Message) (buffers []deadletter.Buffer) {
	if a == nil || len(a.buffers) == 0 {
		return nil
	}
	for _, m := range messages {
		for _, f := range m.Fields {
			if buffer, ok := a.buffers[f.Name]; ok && !slices.Contains(buffers, buffer) {
				buffers = append(buffers, buffer)
			}
		}
	}
	return buffers
}

// ensureBuffers runs before each batch, because a gateway deletes empty dead-letter buffers.
// If the gateway is faster than the batch, the store reports the letters as unwanted.
func (r *run) ensureBuffers(ctx context.Context, b *batch) error {
	for _, buffer := range b.buffers {
		if _, err := r.client.Admin().EnsureDurable(ctx, r.input.store, buffer.Name(), client.Shared(), client.Match(buffer.Matcher())); err != nil {
			return fmt.Errorf("%s, lines %d to %d: %w", r.input.name, b.first, b.last, err)
		}
	}
	return nil
}
