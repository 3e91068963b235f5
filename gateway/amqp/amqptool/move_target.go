package amqptool

import (
	"context"
	"errors"
	"fmt"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
)

// maxConflicts bounds the tries of a step. A try fails if one of its messages leaves, or the target's entry changes, at that moment.
const maxConflicts = 100

// target is a queue that gets messages of a move.
type target struct {
	*topology.Queue
	ids      []message.ID // of the messages that wait for a step
	copies   []*message.Message
	moved    uint64
	expiring bool   // a message for it has the property expiration
	closed   string // why it gets no more. Later messages must not pass those that stay
}

// flush moves all collected messages.
func (m *mover) flush(ctx context.Context) error {
	for _, t := range m.targets {
		if err := m.send(ctx, t); err != nil {
			return err
		}
		m.leave(uint64(len(t.ids)), t.closed)
		t.ids, t.copies = nil, nil
	}
	m.collected, m.bytes = 0, 0
	return nil
}

// send makes steps until a target has no collected messages, or is closed.
func (m *mover) send(ctx context.Context, t *target) error {
	for most := len(t.ids); len(t.ids) > 0 && t.closed == ""; {
		var b message.Builder
		b.SetMaxMessageSize(message.HardMaxMessageSize)
		for i, c := range t.copies[:min(most, len(t.copies))] {
			if err := b.Add(c); err != nil && i == 0 {
				return fmt.Errorf("message %v: %w", t.ids[0], err)
			} else if err != nil {
				break
			}
		}
		n := b.Len()
		counts, err := m.step(ctx, t, t.ids[:n], b.AppendTo(nil, message.Options{}))
		m.count(t, counts.Moved)
		switch {
		case err != nil:
			return err
		case counts.Full != "" && counts.Moved == 0 && n > 1:
			most = n / 2
			continue
		case counts.Full != "":
			t.closed = fmt.Sprintf("there is no room for queue %q: %s", t.Name, counts.Full)
		}
		rest := uint64(n) - counts.Moved - counts.Held - counts.NoRoom
		if t.closed != "" {
			m.leave(rest, t.closed)
		} else {
			m.leave(rest, "consumed, expired or deleted during the move")
		}
		m.leave(counts.Held, "held by a consumer; stop it, and repeat the move")
		if counts.NoRoom > 0 {
			t.closed = fmt.Sprintf("queue %q is full; repeat the move when its consumers have made room", t.Name)
			m.leave(counts.NoRoom, t.closed)
		}
		t.ids, t.copies = t.ids[n:], t.copies[n:]
	}
	return nil
}

// step moves messages on the condition that their target is alive. It closes a target that was deleted.
func (m *mover) step(ctx context.Context, t *target, ids []message.ID, copies []byte) (counts admin.MoveCounts, err error) {
	step := admin.MoveStep{Store: m.host.Messages, From: m.durable, To: t.DurableName(), IDs: ids, Lineage: m.result.Lineage, Copies: copies}
	for try := range maxConflicts {
		step.Entry, step.Revision, err = m.host.EntryOf(ctx, t.Queue)
		if err != nil {
			return counts, err
		}
		if step.Revision == 0 {
			t.closed = fmt.Sprintf("queue %q was deleted during the move; declare it, or name another target", t.Name)
			return counts, nil
		}
		before := counts.Moved
		counts, err = admin.New(m.c).MoveMessages(ctx, step)
		counts.Moved += before
		justDeleted := try == 0 && errors.Is(err, client.ErrNoSuchDurable) && !errors.Is(err, client.ErrOutcomeUnknown)
		if !errors.Is(err, client.ErrConflict) && !justDeleted {
			break
		}
	}
	return counts, err
}

// dangers says how the queue may lose messages after their move.
func (t *target) dangers() (texts []string) {
	fate := "deletes"
	if t.DeadLetters {
		fate = "dead-letters"
	}
	if t.TTL >= 0 {
		texts = append(texts, fmt.Sprintf("queue %q %s the messages that wait in it for %v", t.Name, fate, t.TTL))
	}
	if t.expiring {
		texts = append(texts, fmt.Sprintf("messages have the property expiration, and queue %q %s each when that time has passed again", t.Name, fate))
	}
	if !t.Refuses && (t.MaxLength > 0 || t.MaxBytes > 0) {
		texts = append(texts, fmt.Sprintf("queue %q has a limit. The move stops there, but a later publish then %s its oldest message", t.Name, fate))
	}
	if t.AutoDelete || t.Expires > 0 || t.Owner != (topology.Owner{}) {
		texts = append(texts, fmt.Sprintf("queue %q is temporary, and its messages end with it", t.Name))
	}
	return texts
}

// forecast warns of messages that a dry run has counted, and that would stay now.
func (m *mover) forecast(ctx context.Context) error {
	from, err := m.c.Admin().Durable(ctx, m.host.Messages, m.durable)
	if err != nil {
		return err
	}
	if from.Unacked > 0 {
		m.result.Warnings = append(m.result.Warnings, fmt.Sprintf("consumers hold %d of the messages in queue %q, and those stay", from.Unacked, m.From))
	}
	for _, t := range m.targets {
		if t.MaxLength <= 0 {
			continue
		}
		to, err := m.c.Admin().Durable(ctx, m.host.Messages, t.DurableName())
		if err != nil {
			return err
		}
		if room := uint64(max(t.MaxLength-int64(to.Pending), 0)); room < t.moved {
			m.result.Warnings = append(m.result.Warnings, fmt.Sprintf("queue %q has room for %d of the messages now, and the others stay", t.Name, room))
		}
	}
	return nil
}
