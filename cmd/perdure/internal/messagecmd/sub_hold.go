package messagecmd

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

// holding has the messages that sub has received and not acknowledged, and decides what becomes of them.
//
// Without --ack, the deliveries fail when the command reaches --count or --idle-timeout, as those of any
// subscriber that closes. In all other cases it releases them. It also releases them if a failure could delete
// a message, or if it does not know the rules of the durable. So it never deletes a message.
type holding struct {
	ack      bool
	rules    realm.Rules
	fails    bool // the deliveries fail at a regular end
	extends  bool // the durable may have an ack_timeout
	messages []client.Delivery
}

// newHolding returns the holding of a subscription. rules is nil if they are not known.
func newHolding(o subOptions, rules *realm.Rules) *holding {
	h := &holding{ack: o.ack, extends: !o.ack}
	if rules != nil && !o.ack {
		h.rules, h.extends = *rules, rules.AckTimeout > 0
		h.fails = !rules.DiscardFailed && (o.count > 0 || o.idle > 0)
	}
	return h
}

// any reports whether the command holds messages.
func (h *holding) any() bool { return !h.ack && len(h.messages) > 0 }

// forecast says what the deliveries will cause without --ack.
func (h *holding) forecast() string {
	if !h.fails {
		return "without --ack, the command holds the messages and releases them at its end; no delivery fails"
	}
	effect := "the message stays pending"
	if n := h.rules.MaxDeliveries; n > 0 {
		effect = fmt.Sprintf("after %s the message moves to the dead-letter store %s", cli.CountOf(n, "failure"), cli.Cell(h.rules.DeadLetter))
	}
	return "without --ack, the delivery of each printed message fails at the end, and " + effect + "; Ctrl-C releases them instead, and perdure browse only looks"
}

// take adds messages. With --ack, the earlier ones are acknowledged by now.
func (h *holding) take(arrived []client.Delivery) {
	if h.ack {
		h.messages = h.messages[:0]
	}
	for _, d := range arrived {
		if d.ID() == 0 {
			continue // a non-persistent message
		}
		h.messages = append(h.messages, d)
		if h.extends {
			_ = d.Extend(client.MaxNackDelay) // it fails only if the delivery has ended
		}
	}
}

// release gives the unacknowledged messages back without a failure, and waits until the leader has confirmed all
// settlements.
func (h *holding) release(ctx context.Context, s *client.Subscription) error {
	for _, d := range h.messages {
		if err := d.Release(); err != nil {
			return err
		}
	}
	return s.Drain(ctx)
}

// failures says what the end of the subscription causes if the messages are not released.
func (h *holding) failures() string {
	letters := 0
	for _, d := range h.messages {
		if most := h.rules.MaxDeliveries; most > 0 && d.FailedDeliveries()+1 >= most {
			letters++
		}
	}
	text := "the delivery of " + cli.CountOf(len(h.messages), "message") + " has failed; "
	if letters == 0 {
		return text + "all stay pending"
	}
	return fmt.Sprintf("%sstore %s gets %s", text, cli.Cell(h.rules.DeadLetter), cli.CountOf(letters, "dead letter"))
}

// interruptible is a writer whose writes return when a context ends, also if a pager does not read the text.
type interruptible struct {
	ctx context.Context
	w   io.Writer
}

func (w interruptible) Write(b []byte) (int, error) {
	text, done := bytes.Clone(b), make(chan error, 1)
	go func() { // it may block until the process ends
		_, err := w.w.Write(text)
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			return 0, err
		}
		return len(b), nil
	case <-w.ctx.Done():
		return 0, w.ctx.Err()
	}
}
