//go:build integration

package greedy

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clients "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// attempts is how often a bystander sends one request. Their pauses add up to 11 s. A server ends slow clients after 30 s
// in any case, so with many more a bystander would succeed without any other guard.
const attempts = 10

// protocols are those of the bystander's workers.
var protocols = []string{"Go", "HTTP/1.1", "HTTP/2", "AMQP"}

// bystanders are the well-behaved workers of one user. Each has a store of its own.
type bystanders struct {
	at      *target
	flatOut bool // otherwise workers pause, each third message is large, and each tenth needs a new connection
	fail    context.CancelCauseFunc
	workers []*worker
	running sync.WaitGroup
	retries tally
}

type worker struct {
	*bystanders
	protocol, endpoint string
	rounds             atomic.Int64 // of a publish, a receive and an acknowledgement
}

func (b *bystanders) start(ctx context.Context, protocol, endpoint string) {
	w := &worker{bystanders: b, protocol: protocol, endpoint: endpoint}
	b.workers = append(b.workers, w)
	b.running.Go(func() {
		work := w.overHTTP
		switch protocol {
		case "Go":
			work = w.inGo
		case "AMQP":
			work = w.inAMQP
		}
		for ctx.Err() == nil {
			if err := work(ctx); err != nil {
				b.fail(fmt.Errorf("the bystander at %s, with %s: %w", endpoint, protocol, err))
			}
		}
	})
}

// bodies yields the bodies for one connection, and counts the rounds.
func (w *worker) bodies(yield func(string) bool) {
	for i := 0; i < 10 || w.flatOut; i++ {
		body := rand.Text()
		if i%3 == 2 && !w.flatOut {
			body = strings.Repeat(body, 4000)
		}
		if !yield(body) {
			return
		}
		if w.rounds.Add(1); !w.flatOut {
			<-time.After(100 * time.Millisecond)
		}
	}
}

// inGo uses the client with its defaults. The client repeats by itself, so only its events and further connections show retries.
func (w *worker) inGo(ctx context.Context) error {
	var dials atomic.Int64
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if dials.Add(1) > 1 {
			w.retries.add(w.protocol, "another connection")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	c, err := clients.Connect(ctx, w.at.Addresses[grpcListener], clients.WithCredentials(clients.Token(w.at.Tokens[bystander])), clients.WithDialer(dial),
		clients.OnEvent(func(e clients.Event) { w.retries.add(w.protocol, strings.TrimSpace(e.Name+" "+e.Reason)) }))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close(ctx) }() // all is confirmed and acknowledged
	p, err := c.Publisher(ctx, w.endpoint)
	if err != nil {
		return err
	}
	s, err := c.Subscribe(ctx, w.endpoint)
	if err != nil {
		return err
	}
	for body := range w.bodies {
		if _, err := p.Publish(ctx, &message.Message{Body: []byte(body)}); err != nil {
			return err
		}
		d, err := s.Receive(ctx)
		if err != nil {
			return err
		}
		if string(d.Body()) != body {
			return fmt.Errorf("it received %.30q, and not %.30q", d.Body(), body)
		}
		if err := d.AckSync(ctx); err != nil {
			return err
		}
	}
	return nil
}

// overHTTP uses the data API. At the full store, it only receives the one message, and releases it.
func (w *worker) overHTTP(ctx context.Context) error {
	web := transport(w.protocol == "HTTP/2")
	defer web.CloseIdleConnections()
	for body := range w.bodies {
		settle := "ack"
		if w.endpoint == "full" {
			settle, body = "release", ""
		} else if _, err := w.post(ctx, web, "/messages", `{"messages":[{"body":"`+body+`"}]}`); err != nil {
			return err
		}
		// If an answer is lost, its message returns at the end of the lease.
		got, err := w.post(ctx, web, "/durables/work/receive", `{"lease":"15s","wait":"1m"}`)
		if err != nil {
			return err
		}
		if len(got.Messages) != 1 || got.Messages[0].Body != body {
			return fmt.Errorf("it received %.30q, and not %.30q", got.Messages, body)
		}
		if got, err = w.post(ctx, web, "/durables/work/settle", `{"`+settle+`":["`+got.Messages[0].Receipt+`"]}`); err != nil {
			return err
		}
		if got.Failed > 0 && settle == "ack" { // a repeated release finds no lease
			return fmt.Errorf("its acknowledgement has failed: %v", got.Ack)
		}
	}
	return nil
}

type answer struct {
	Messages []struct{ Body, Receipt string }
	Failed   int
	Ack      []string
	Error    struct{ Reason, Message string }
}

// post repeats a request where docs/develop/http.md says so: after 503, after 504, and without an answer.
func (w *worker) post(ctx context.Context, web *http.Transport, path, body string) (got answer, err error) {
	r, key := &route{listener: dataListener, method: "POST", path: "/v1/endpoints/" + w.endpoint + path}, rand.Text()
	for i := range attempts {
		request := w.at.request(ctx, bystander, r, bytes.NewReader([]byte(body)))
		if request.GetBody = nil; path == "/messages" { // without GetBody, net/http repeats nothing by itself
			request.Header.Set("Idempotency-Key", key)
		}
		var status int
		if status, got, err = exchange(web, request); err != nil {
			got.Error.Reason = "no answer"
		} else if status == http.StatusOK {
			return got, nil
		} else if err = fmt.Errorf("%s: %d %v", path, status, got.Error); status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout {
			return got, err
		}
		if !pause(ctx, min(100*time.Millisecond<<i, 2*time.Second)) {
			break
		}
		w.retries.add(w.protocol, path[strings.LastIndex(path, "/")+1:]+" "+got.Error.Reason)
	}
	return got, fmt.Errorf("after %d attempts: %w", attempts, err)
}

func exchange(web *http.Transport, request *http.Request) (status int, got answer, _ error) {
	response, err := web.RoundTrip(request)
	if err != nil {
		return 0, got, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil {
		err = json.Unmarshal(text, &got)
	}
	return response.StatusCode, got, err
}

// rounds returns how many rounds each worker has finished.
func (b *bystanders) rounds() (all []int64) {
	for _, w := range b.workers {
		all = append(all, w.rounds.Load())
	}
	return all
}
