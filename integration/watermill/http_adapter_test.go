package watermill_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"

	wm "github.com/ThreeDotsLabs/watermill"
	wmmessage "github.com/ThreeDotsLabs/watermill/message"

	"github.com/perdure/perdure/integration/watermill"
)

// overHTTP is a publisher and a subscriber that use only the HTTP data API. A topic is an endpoint, and a group is
// a shared durable. A subscription takes one message at a time.
type overHTTP struct {
	client *http.Client
	url    string
	group  string
	create func(topic string) error        // the data API cannot create endpoints
	key    func(*wmmessage.Message) string // nil: messages have no keys
	report func(error)                     // gets the errors that end a subscription

	ctx     context.Context // ends with Close
	stop    context.CancelFunc
	mu      sync.Mutex // orders Subscribe and Close
	running sync.WaitGroup
}

// lease is how long a message stays hidden if a subscription ends while the server's answer is on its way.
const lease = "5s"

type object = map[string]any

// httpMessage is a message in requests and answers.
type httpMessage struct {
	Key     string            `json:"key,omitempty"`
	Headers map[string]string `json:"headers"`
	Text    string            `json:"body,omitempty"`
	Bytes   []byte            `json:"body_base64,omitempty"`
	Receipt string            `json:"receipt,omitempty"`
}

// refusal is an error that a server has answered.
type refusal struct {
	Reason, Message string
	Retryable       bool
}

func (r *refusal) Error() string { return r.Reason + ": " + r.Message }

// call repeats a request until it has a final answer, or ctx ends. Each request of the adapter may be repeated.
func (h *overHTTP) call(ctx context.Context, method, topic, route, key string, question object, answer any) error {
	body, err := json.Marshal(question)
	if err != nil {
		return err
	}
	for {
		err := h.try(ctx, method, h.url+"/v1/endpoints/"+topic+route, key, body, answer)
		var r *refusal
		switch {
		case err == nil:
			return nil
		case !errors.As(err, &r) || r.Retryable:
		case r.Reason != "NO_SUCH_ENDPOINT":
			return err
		default:
			if err := h.create(topic); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (h *overHTTP) try(ctx context.Context, method, url, key string, body []byte, answer any) error {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := h.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	var failed struct{ Error *refusal }
	if response.StatusCode == http.StatusOK {
		err = json.Unmarshal(text, answer)
	} else if err = json.Unmarshal(text, &failed); failed.Error != nil {
		return failed.Error
	}
	if err != nil || response.StatusCode != http.StatusOK {
		return &refusal{Reason: response.Status, Message: fmt.Sprintf("the answer is %q", text)}
	}
	return nil
}

func (h *overHTTP) Publish(topic string, messages ...*wmmessage.Message) error {
	list := make([]httpMessage, len(messages))
	for i, m := range messages {
		list[i] = httpMessage{Headers: map[string]string{watermill.UUIDHeader: m.UUID}, Bytes: m.Payload}
		if maps.Copy(list[i].Headers, m.Metadata); h.key != nil {
			list[i].Key = h.key(m)
		}
	}
	return h.call(h.ctx, http.MethodPost, topic, "/messages", wm.NewUUID(), object{"messages": list}, &struct{}{})
}

func (h *overHTTP) SubscribeInitialize(topic string) error {
	return h.call(context.WithoutCancel(h.ctx), http.MethodPut, topic, "/durables/"+h.group, "", object{"kind": "shared"}, &struct{}{})
}

func (h *overHTTP) Subscribe(ctx context.Context, topic string) (<-chan *wmmessage.Message, error) {
	if err := h.SubscribeInitialize(topic); err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.ctx.Err(); err != nil {
		return nil, err
	}
	out := make(chan *wmmessage.Message)
	h.running.Go(func() {
		defer close(out)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(h.ctx, cancel)()
		if err := h.feed(ctx, topic, out); ctx.Err() == nil {
			h.report(err)
		}
	})
	return out, nil
}

// feed hands out messages until ctx ends. The next receive carries the acknowledgement of each.
func (h *overHTTP) feed(ctx context.Context, topic string, out chan<- *wmmessage.Message) error {
	settle := func(verb string, receipt string) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return h.call(ctx, http.MethodPost, topic, "/durables/"+h.group+"/settle", "", object{verb: []string{receipt}}, &struct{}{})
	}
	for acked := ""; ; {
		question := object{"lease": lease}
		if acked != "" {
			question["ack"] = []string{acked}
		}
		var answer struct{ Messages []httpMessage }
		if err := h.call(ctx, http.MethodPost, topic, "/durables/"+h.group+"/receive", "", question, &answer); err != nil {
			if acked != "" {
				err = errors.Join(err, settle("ack", acked))
			}
			return err
		}
		acked = ""
		for _, m := range answer.Messages {
			if verb := hand(ctx, m, out); verb == "ack" {
				acked = m.Receipt
			} else if err := settle(verb, m.Receipt); err != nil {
				return err
			}
		}
	}
}

// hand gives a message to the program, and returns how to settle it.
func hand(ctx context.Context, from httpMessage, out chan<- *wmmessage.Message) (verb string) {
	m := wmmessage.NewMessage(from.Headers[watermill.UUIDHeader], append(from.Bytes, from.Text...))
	maps.Copy(m.Metadata, from.Headers)
	delete(m.Metadata, watermill.UUIDHeader)
	handling, done := context.WithCancel(ctx)
	defer done()
	m.SetContext(handling)
	select {
	case out <- m:
		select {
		case <-m.Acked():
		case <-m.Nacked():
			return "nack"
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	select {
	case <-m.Acked(): // also if the subscription has ended at the same time
		return "ack"
	default:
		return "release"
	}
}

func (h *overHTTP) Close() error {
	h.mu.Lock()
	h.stop()
	h.mu.Unlock()
	h.running.Wait()
	return nil
}
