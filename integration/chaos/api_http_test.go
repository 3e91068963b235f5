package chaos

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// httpAPI is the data API. Each request goes to a random server, as behind a load balancer without health checks.
type httpAPI struct {
	l      *life
	client http.Client
	scheme string
	token  func() string // nil: no login
}

// A server gives up after serverPatience. The caller waits longer, unless the server stands still.
const (
	serverPatience = 2 * time.Second
	callerPatience = serverPatience + takeWait + time.Second
)

// newHTTPAPI connects through the wire of a life, which closes the connections in the end.
func newHTTPAPI(l *life) *httpAPI {
	transport := &http.Transport{
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return l.wire.dial(ctx, address) },
		ForceAttemptHTTP2: l.rng.IntN(2) == 0,
	}
	h := &httpAPI{l: l, client: http.Client{Transport: transport, Timeout: callerPatience}, scheme: "http://"}
	if l.secure {
		transport.TLSClientConfig, h.scheme, h.token = l.security.config.Clone(), "https://", l.security.tokens(tokenLife)
	}
	return h
}

func throughHTTP(l *life) api { return newHTTPAPI(l) }

// object is a JSON object.
type object = map[string]any

// call sends a request. headers are pairs of a name and a value.
func (h *httpAPI) call(ctx context.Context, method, path string, question object, answer any, headers ...string) error {
	var body []byte
	if question != nil {
		body, _ = json.Marshal(question) // it has only texts and numbers
	}
	url := fmt.Sprintf("%s%s/v1/%s?timeout=%v", h.scheme, pick(h.l.rng, h.l.fleet.Nodes).HTTP, path, serverPatience)
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	if h.token != nil {
		request.Header.Set("Authorization", "Bearer "+h.token())
	}
	response, err := h.client.Do(request)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
	}
	var op *net.OpError
	switch {
	case errors.As(err, &op) && op.Op == "dial":
		return errors.Join(client.ErrUnavailable, err)
	case err != nil:
		return errors.Join(client.ErrOutcomeUnknown, err)
	case response.StatusCode != http.StatusOK:
		return errorOfAnswer(response.StatusCode, body)
	}
	h.l.count("HTTP answers")
	return json.Unmarshal(body, answer)
}

// errorOfAnswer trusts what an error says about its outcome. So the checks notice if that is false.
func errorOfAnswer(status int, body []byte) error {
	var answer struct {
		Error struct {
			Reason, Message, Outcome string
			Retryable                bool
		}
	}
	if err := json.Unmarshal(body, &answer); err != nil || answer.Error.Reason == "" {
		return fmt.Errorf("status %d comes without a reason: %q", status, body)
	}
	e := answer.Error
	err := &client.Error{Reason: e.Reason, Message: fmt.Sprint("status ", status, ": ", e.Message), Retryable: e.Retryable}
	if e.Outcome != "not_done" {
		return errors.Join(client.ErrOutcomeUnknown, err)
	}
	return err
}

func (h *httpAPI) publish(ctx context.Context, store, key, receipt string, ms ...*message.Message) (p published, err error) {
	var messages []object
	for _, m := range ms {
		o := object{"body": string(m.Body)}
		if m.Key != "" {
			o["key"] = m.Key
		}
		messages = append(messages, o)
	}
	path, question := "endpoints/"+store+"/messages", object{"messages": messages}
	if receipt != "" {
		question["endpoint"] = store
		path, question = "transactions", object{"publish": []object{question}, "ack": []string{receipt}}
	}
	var answer struct {
		IDs       []string
		Duplicate bool
	}
	err = h.call(ctx, http.MethodPost, path, question, &answer, "Idempotency-Key", key)
	for _, text := range answer.IDs {
		id, bad := strconv.ParseUint(text, 10, 64)
		p.ids, err = append(p.ids, message.ID(id)), cmp.Or(err, bad)
	}
	p.duplicate = answer.Duplicate
	return p, err
}

func (h *httpAPI) take(ctx context.Context, store, durable string, most int, lease time.Duration) (list []taken, err error) {
	var answer struct {
		Messages []struct {
			ID            uint64 `json:",string"`
			Body, Receipt string
		}
	}
	question := object{"max": most, "wait": takeWait.String(), "lease": lease.String()}
	err = h.call(ctx, http.MethodPost, "endpoints/"+store+"/durables/"+durable+"/receive", question, &answer)
	for _, m := range answer.Messages {
		list = append(list, taken{message.ID(m.ID), m.Body, m.Receipt})
	}
	return list, err
}

func (h *httpAPI) settle(ctx context.Context, store, durable string, v verb, receipt string, lease time.Duration) error {
	question := object{string(v): []string{receipt}}
	if v == extend {
		question["lease"] = lease.String()
	}
	var answer struct{ Ack, Nack, Release, Extend []string }
	if err := h.call(ctx, http.MethodPost, "endpoints/"+store+"/durables/"+durable+"/settle", question, &answer); err != nil {
		return err
	}
	switch results := slices.Concat(answer.Ack, answer.Nack, answer.Release, answer.Extend); {
	case len(results) != 1:
		return fmt.Errorf("one receipt has the results %q", results)
	case results[0] != "OK":
		return &client.Error{Reason: results[0]}
	}
	return nil
}
