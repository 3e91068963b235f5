package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
)

// maxReceive is the most messages that one request of the data API publishes or receives.
const maxReceive = 1000

// httpBroker is Perdure's HTTP data API as a Broker. It uses net/http and encoding/json, as most programs
// would. Each caller has a connection with HTTP/1.1. The callers are dealt to the servers, as a load
// balancer deals them, so most do not talk to the leader.
type httpBroker struct {
	load      *Load
	urls      []string
	transport *http.Transport // each caller has a copy
	callers   int

	interested         atomic.Bool
	receives, received atomic.Int64
}

// httpMessage has the keys of a message that the load uses.
type httpMessage struct {
	Text    string `json:"body,omitempty"` // in an answer, if the body happens to be UTF-8
	Bytes   []byte `json:"body_base64,omitempty"`
	Receipt string `json:"receipt,omitempty"`
}

func (b *httpBroker) Publisher(ctx context.Context, queue int) (func([]byte) error, error) {
	c := b.caller(ctx, queue, "/messages")
	messages := make([]httpMessage, max(1, b.load.Together))
	return func(body []byte) error {
		for i := range messages {
			messages[i].Bytes = body
		}
		key := ""
		if b.load.Protocol == ProtocolHTTPKeys {
			key = rand.Text()
		}
		var answer struct {
			IDs        []string `json:"ids"`
			Interested bool     `json:"interested"`
		}
		if err := c.post(ctx, key, map[string]any{"messages": messages}, &answer); err != nil {
			return err
		}
		if len(answer.IDs) != len(messages) {
			return fmt.Errorf("the server confirms %d of %d messages", len(answer.IDs), len(messages))
		}
		b.interested.Store(answer.Interested)
		return nil
	}, nil
}

// Worker acknowledges the messages of each receive with the next one.
func (b *httpBroker) Worker(ctx context.Context, queue, prefetch int, handle func([]byte)) (func() error, error) {
	c := b.caller(ctx, queue, "/durables/"+sharedDurable+"/receive")
	question := struct {
		Max int      `json:"max"`
		Ack []string `json:"ack,omitempty"`
	}{Max: prefetch}
	return func() error {
		for {
			var answer struct {
				Messages []httpMessage `json:"messages"`
				Ack      []string      `json:"ack"`
			}
			if err := c.post(ctx, "", &question, &answer); err != nil {
				return err
			}
			if err := allAcknowledged(answer.Ack, len(question.Ack)); err != nil {
				return err
			}
			b.receives.Add(1)
			b.received.Add(int64(len(answer.Messages)))
			question.Ack = question.Ack[:0]
			for _, m := range answer.Messages {
				if m.Bytes == nil {
					m.Bytes = []byte(m.Text)
				}
				handle(m.Bytes)
				question.Ack = append(question.Ack, m.Receipt)
			}
		}
	}, nil
}

// allAcknowledged returns an error unless there are n results, and all are good.
func allAcknowledged(results []string, n int) error {
	if len(results) != n {
		return fmt.Errorf("the server answers %d acknowledgements with %d results", n, len(results))
	}
	for _, result := range results {
		if result != "OK" {
			return fmt.Errorf("the server refuses an acknowledgement: %s", result)
		}
	}
	return nil
}

// httpCaller sends one request after the other to one route.
type httpCaller struct {
	client http.Client
	url    string
	answer bytes.Buffer
}

// caller returns the next caller. Its connection ends with ctx.
func (b *httpBroker) caller(ctx context.Context, queue int, route string) *httpCaller {
	c := &httpCaller{
		client: http.Client{Transport: b.transport.Clone()},
		url:    b.urls[b.callers%len(b.urls)] + "/v1/endpoints/" + url.PathEscape(numbered(b.load.Endpoint, queue)) + route,
	}
	b.callers++
	context.AfterFunc(ctx, c.client.CloseIdleConnections)
	return c
}

func (c *httpCaller) post(ctx context.Context, key string, question, answer any) error {
	text, err := json.Marshal(question)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	c.answer.Reset()
	if _, err := io.Copy(&c.answer, response.Body); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s: %s", c.url, response.Status, bytes.TrimSpace(c.answer.Bytes()))
	}
	return json.Unmarshal(c.answer.Bytes(), answer)
}
