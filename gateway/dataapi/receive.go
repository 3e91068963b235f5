package dataapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/recycle"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
)

// received describes the answer of a receive. For speed, receive writes that JSON itself.
type received struct {
	Messages []leased `json:"messages"`
	LeaseMS  int64    `json:"lease_ms"`
	Limit    int64    `json:"ack_timeout_ms,omitempty"`
	Ordered  bool     `json:"ordered,omitempty"`
	Ack      []string `json:"ack,omitzero"`
}

// leased is a message of a receive.
type leased struct {
	ID               string    `json:"id"`
	Stamp            time.Time `json:"stamp"`
	Receipt          string    `json:"receipt"`
	DeliveryCount    int       `json:"delivery_count"`
	FailedDeliveries int       `json:"failed_deliveries"`
	Request          bool      `json:"request,omitempty"`
	ExpiresMS        int64     `json:"expires_ms,omitempty"`
	TTLLeftMS        int64     `json:"ttl_left_ms,omitempty"`
	httpjson.Message
}

func receive(ctx context.Context, c *call) (any, error) {
	by := c.caller()
	o := client.TakeOptions{
		Max: httpjson.ValueOr(c.Params, "max", 1), MaxBytes: takeBytes, Worker: by.worker(), Caller: &by.Caller,
		Wait: httpjson.ValueOr(c.Params, "wait", defaultWait), Lease: httpjson.Value[time.Duration](c.Params, "lease"),
	}
	acks, err := c.settlements(nil, "ack", client.Ack)
	if err != nil {
		return nil, err
	}
	if c.noWait != nil {
		o.Wait = 0
	}
	// Thousands of receives wait, so each keeps neither a context for its deadline nor its parameters.
	defer time.AfterFunc(o.Wait+c.timeout()+httpjson.TimeoutGrace, func() { c.end(context.DeadlineExceeded) }).Stop()
	c.asText, c.acks, c.Params = c.Text("fields") == "text", c.Has("ack"), nil
	results, taken, err := c.client.SettleAndTake(ctx, c.endpoint, c.name("durable"), acks, o)
	return c.answerReceive(ctx, &o, acks, results, taken, err)
}

// answerReceive returns the answer to a take.
func (c *call) answerReceive(
	ctx context.Context, o *client.TakeOptions, acks []client.Settlement, results []error, taken []client.Taken, err error,
) (any, error) {
	if err != nil && errors.Is(context.Cause(ctx), meter.ErrYielded) { // only its wait ends early
		if err = nil; len(results) < len(acks) {
			results, err = c.acknowledge(acks)
		}
	} else if err == nil && len(taken) == 0 {
		err = c.noWait // after an empty answer, the caller would ask again at once
	}
	waits := o.Wait > 0
	for err == nil {
		var answer encoded
		if answer, err = c.encodeReceived(taken, results); err == nil {
			return answer, nil
		} else if !errors.Is(err, errNoRoom) {
			break
		}
		// Not even the first message has room. It waits in its durable, and not in memory that nothing counts.
		releases := releasesOf(taken)
		c.unsent, o.Wait, taken = nil, 0, nil
		c.release(releases)
		err = c.awaitRoom(ctx, waits)
		if err == nil {
			taken, err = c.client.Take(ctx, c.endpoint, c.name("durable"), *o)
		}
	}
	return nil, c.receiveFailed(err, len(results) > 0)
}

// awaitRoom gets the room that the answer has lacked. A receive that waits for messages also waits for room, until its deadline.
// If it failed earlier, its caller would ask again, and the server would fetch the large message once more in vain.
func (c *call) awaitRoom(ctx context.Context, waits bool) error {
	for {
		err := c.held.Hold(ctx, c.wanted)
		if err == nil || !waits || ctx.Err() != nil {
			return err
		}
	}
}

// acknowledge repeats the acknowledgements of a receive that has lost its place. The first attempt may have arrived.
func (c *call) acknowledge(acks []client.Settlement) ([]error, error) {
	ctx, cancel := c.bounded(c.r.Context(), 0)
	defer cancel()
	results, err := c.client.Settle(ctx, c.endpoint, c.name("durable"), acks...)
	if err != nil {
		err = errors.Join(client.ErrOutcomeUnknown, err)
	}
	return results, err
}

// receiveFailed returns the failure of a receive. Its acknowledgements change the outcome but not the status, because
// the caller may always repeat them.
func (c *call) receiveFailed(err error, acknowledged bool) error {
	f, outcome := c.describe(err), httpjson.Partial
	if leave := cmp.Or(c.api.host.Stopping(), c.unfit()); leave != nil && f.Outcome == httpjson.Unknown {
		f, outcome = httpjson.Describe(leave), httpjson.Unknown
	} else if !acknowledged {
		return f
	}
	f.WithStatus(f.Status()).Outcome = outcome
	return f
}

// encodeReceived returns the answer with taken messages. Those that do not fit go back to the durable.
func (c *call) encodeReceived(taken []client.Taken, acks []error) (encoded, error) {
	sent, lease := taken, time.Duration(0)
	c.unsent = func() { c.release(releasesOf(sent)) }
	out := append(make([]byte, 0, 512), `{"messages":[`...)
	for i, t := range taken {
		m, err := t.Message()
		if err != nil { // its lease ends, and that counts as a failed delivery
			c.api.host.Logger().Warn("a message cannot be read", "endpoint", c.endpoint, "id", t.ID(), "err", err)
			continue
		}
		// The messages and their JSON both take memory.
		before := len(out)
		fits := c.fits(2 * int64(before+httpjson.EncodedSize(m.Body)))
		if fits {
			if lease != 0 {
				out = append(out, ',')
			}
			if out, err = c.appendLeased(out, t, &m); err != nil {
				return nil, err
			}
			fits = c.fits(2 * int64(len(out)))
		}
		if lease == 0 && !fits {
			return nil, errNoRoom
		} else if lease == 0 { // the others are probably as large as the first
			if size := len(out) + min((len(taken)-1)*(len(out)-before+8), httpjson.MaxPage) + 5*len(acks) + 128; size > cap(out) && c.fits(2*int64(size)) {
				var room []byte
				room, c.buffer = recycle.Get(size)
				out = append(room[:0], out...)
			}
		} else if !fits || len(out) > httpjson.MaxPage {
			out, sent = out[:before], taken[:i]
			c.release(releasesOf(taken[i:]))
			break
		}
		lease = t.Lease()
	}
	out = strconv.AppendInt(append(out, `],"lease_ms":`...), lease.Milliseconds(), 10)
	if lease != 0 && taken[0].AckTimeout() > 0 {
		out = strconv.AppendInt(append(out, `,"ack_timeout_ms":`...), taken[0].AckTimeout().Milliseconds(), 10)
	}
	if lease != 0 && taken[0].Ordered() {
		out = append(out, `,"ordered":true`...)
	}
	if c.acks {
		out = append(out, `,"ack":[`...)
		for i, err := range acks {
			if i > 0 {
				out = append(out, ',')
			}
			out = append(append(append(out, '"'), resultOf(err)...), '"')
		}
		out = append(out, ']')
	}
	if len(out) > holdAhead { // a slow caller must not keep the messages in memory, too
		list := releasesOf(sent)
		c.unsent = func() { c.release(list) }
	}
	return append(out, '}'), c.r.Context().Err() // the caller may have left
}

// appendLeased appends the JSON of a [leased].
func (c *call) appendLeased(out []byte, t client.Taken, m *message.Message) ([]byte, error) {
	receipt := t.Receipt()
	out = strconv.AppendUint(append(out, `{"id":"`...), uint64(t.ID()), 10)
	out = t.Stamp().UTC().AppendFormat(append(out, `","stamp":"`...), time.RFC3339Nano)
	out, err := receipt.AppendText(append(out, `","receipt":"`...))
	out = strconv.AppendInt(append(out, `","delivery_count":`...), int64(t.DeliveryCount()), 10)
	out = strconv.AppendInt(append(out, `,"failed_deliveries":`...), int64(t.FailedDeliveries()), 10)
	if receipt.IsRequest() {
		out = append(out, `,"request":true`...)
	}
	if left, expires := t.TimeLeft(); expires {
		out = strconv.AppendInt(append(out, `,"expires_ms":`...), left.Milliseconds()+1, 10)
	}
	if m.TTL > 0 {
		out = strconv.AppendInt(append(out, `,"ttl_left_ms":`...), max((m.TTL-t.Age()).Milliseconds(), 1), 10)
	}
	if out = append(out, ','); !c.asText {
		return append(m.AppendMembers(out), '}'), err
	}
	whole, unfit := httpjson.Marshal(httpjson.Params{"fields": "text"}.Whole(m))
	if unfit != nil {
		return nil, unfit
	}
	return append(out, whole[1:]...), err
}

func releasesOf(taken []client.Taken) []client.Settlement {
	list := make([]client.Settlement, len(taken))
	for i, t := range taken {
		list[i] = client.Release(t.Receipt())
	}
	return list
}

// release gives messages back that the caller does not get, without a failed delivery.
func (c *call) release(list []client.Settlement) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.r.Context()), releasePatience)
	defer cancel()
	_, _ = c.client.Settle(ctx, c.endpoint, c.name("durable"), list...) // otherwise their lease ends by itself
}

func (c *call) receipts(verb string) []client.LeaseReceipt {
	return httpjson.Value[[]client.LeaseReceipt](c.Params, verb)
}

// settlements appends a settlement for each receipt of a parameter.
func (c *call) settlements(list []client.Settlement, verb string, how func(client.LeaseReceipt) client.Settlement) ([]client.Settlement, error) {
	receipts, durable := c.receipts(verb), c.name("durable")
	list = slices.Grow(list, len(receipts))
	for i, r := range receipts {
		if r.Durable != durable {
			return nil, httpjson.Invalid("parameter %s: entry %d is a receipt of durable %q; settle it there", verb, i+1, r.Durable)
		}
		list = append(list, how(r))
	}
	return list, nil
}

// resultOf returns the result of one settlement.
func resultOf(err error) string {
	if err == nil {
		return "OK"
	}
	refusal, _ := errors.AsType[*client.Error](err)
	return cmp.Or(refusal, &client.Error{Reason: "FAILED"}).Reason
}

type settled struct {
	Ack     []string `json:"ack,omitzero"`
	Nack    []string `json:"nack,omitzero"`
	Release []string `json:"release,omitzero"`
	Extend  []string `json:"extend,omitzero"`
	Reject  []string `json:"reject,omitzero"`
	Failed  int      `json:"failed"`
}

func settle(ctx context.Context, c *call) (_ any, err error) {
	delay, lease, reason := httpjson.Value[time.Duration](c.Params, "delay"), httpjson.Value[time.Duration](c.Params, "lease"), c.Text("reason")
	var by *client.Caller
	if c.Has("extend") {
		by = &c.caller().Caller
	}
	var answer settled
	verbs := [...]struct {
		name    string
		how     func(client.LeaseReceipt) client.Settlement
		results *[]string
	}{
		{"ack", client.Ack, &answer.Ack},
		{"nack", func(r client.LeaseReceipt) client.Settlement { return client.Nack(r, delay, reason) }, &answer.Nack},
		{"release", client.Release, &answer.Release},
		{"extend", func(r client.LeaseReceipt) client.Settlement { return client.Extend(r, lease).By(by) }, &answer.Extend},
		{"reject", func(r client.LeaseReceipt) client.Settlement { return client.Reject(r, reason) }, &answer.Reject},
	}
	var list []client.Settlement
	seen := make(map[client.LeaseReceipt]bool, len(c.receipts("ack")))
	for _, v := range verbs {
		if list, err = c.settlements(list, v.name, v.how); err != nil {
			return nil, err
		}
		for i, r := range c.receipts(v.name) {
			if seen[r] {
				return nil, httpjson.Invalid("parameter %s: the receipt in entry %d is given twice; settle each message in one way", v.name, i+1)
			}
			seen[r] = true
		}
	}
	if len(list) == 0 || len(list) > httpjson.MaxLimit {
		return nil, httpjson.Invalid("the request has %d receipts; give 1 to %d in ack, nack, release, extend or reject", len(list), httpjson.MaxLimit)
	}
	results, err := c.client.Settle(ctx, c.endpoint, c.name("durable"), list...)
	if err != nil {
		return nil, err
	}
	for _, v := range verbs {
		if c.Has(v.name) {
			*v.results = make([]string, len(c.receipts(v.name)))
		}
		for i := range *v.results {
			if (*v.results)[i] = resultOf(results[0]); results[0] != nil {
				answer.Failed++
			}
			results = results[1:]
		}
	}
	return answer, nil
}
