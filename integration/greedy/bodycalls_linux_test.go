//go:build integration && disks

package greedy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	perdure "github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

var onlyCall = flag.String("call", "", "the test of bodies makes only the calls whose name matches this pattern")

// bodyCall is one way to send or get a large message. Its name has the call, and after a comma what is special.
type bodyCall struct {
	name     string
	before   func(*bodiesRun) // may be nil
	do       func(r *bodiesRun, at *harness.Node, caller int) error
	tooLarge bool // the call has a lower limit, so all callers are refused
	atOne    bool // all callers are at one server
}

// refusal is an answer that names why the server does not serve a call.
type refusal string

func (r refusal) Error() string { return string(r) }

// bodiesRun is the state of TestBodiesUnderMemoryCap.
type bodiesRun struct {
	*cappedFleet
	body    []byte
	callers int

	receipts  []perdure.LeaseReceipt // of the requests that the callers answer
	connected atomic.Int64           // callers that are ready to answer

	mu    sync.Mutex
	after []func() // at the end of the step
}

const (
	oneMessage = `{"messages":[{"body":"BODY"}]}`
	onePublish = `{"publishes":[` + oneMessage + `]}`
	oneRequest = `{"message":{"body":"BODY"}}`
)

var bodyCalls = []bodyCall{
	{name: "rpc GetKeys", do: inMap(getSeat)},
	{name: "rpc GetKeys, at one server", do: inMap(getSeat), atOne: true},
	{name: "rpc WatchKeys", do: inMap(func(ctx context.Context, m *perdure.Map) ([]byte, error) {
		return first(m.Watch(ctx), perdure.Delivery.Body)
	})},
	{name: "rpc WatchKeys, in order", do: inMap(func(ctx context.Context, m *perdure.Map) ([]byte, error) {
		return first(m.Range(ctx, ""), func(e perdure.Entry) []byte { return e.Value })
	})},
	{name: "rpc Browse", before: (*bodiesRun).news, do: inGo(func(r *bodiesRun, c *perdure.Client, _ int) ([]byte, error) {
		return first(c.Browse(r.ctx, "news"), perdure.Stored.Body)
	})},
	{name: "rpc Subscribe", before: (*bodiesRun).news, do: inGo(subscribeToNews)},
	{name: "rpc SubscribeInTurn", before: (*bodiesRun).standBy, do: inGo(subscribeInTurn), atOne: true},
	{name: "rpc Take", before: (*bodiesRun).news, do: inGo(takeNews)},
	{name: "rpc DeadLetters", do: inGo(func(r *bodiesRun, c *perdure.Client, _ int) ([]byte, error) {
		return first(c.Admin().DeadLetters(r.ctx, "letters", perdure.Letters{Content: true}), func(l perdure.DeadLetter) []byte { return l.Message.Body })
	})},
	{name: "rpc Publish", do: inGo(func(r *bodiesRun, c *perdure.Client, _ int) ([]byte, error) {
		_, err := c.Publish(r.ctx, "sink", &message.Message{Body: r.body})
		return r.body, err
	})},
	{name: "rpc Publish, within the window of a relay", do: inGo(publishPart), atOne: true},
	{name: "rpc Subscribe, to a part of a log entry", before: (*bodiesRun).newsInOneEntry, do: inGo(subscribeToPart)},
	{name: "rpc Inbox", before: (*bodiesRun).replyInGo, do: inGo(askInGo)},
	{name: "rpc Reply", before: (*bodiesRun).askAll, do: inGo(answerInGo)},

	{name: "data getKey", do: data("GET /v1/endpoints/cinema/maps/seats/keys/large", "")},
	{name: "data listKeys", do: data("GET /v1/endpoints/cinema/maps/seats/keys", "")},
	{name: "data watchKeys", do: watchOverHTTP},
	{name: "data browse", before: (*bodiesRun).news, do: data("GET /v1/endpoints/news/messages?max_body=1048576", "")},
	{name: "data receive", before: (*bodiesRun).news, do: data("POST /v1/endpoints/news/durables/dCALLER/receive", "")},
	{name: "data putKey", do: data("PUT /v1/endpoints/cinema/maps/seats/keys/large", `{"body":"BODY"}`)},
	{name: "data publish", do: data("POST /v1/endpoints/sink/messages", oneMessage)},
	{name: "data publishTo", do: data("POST /v1/subjects/sink.a/messages", oneMessage)},
	{name: "data publishJoined", do: data("POST /v1/endpoints/sink/publishes", onePublish), tooLarge: true},
	{name: "data publishJoinedTo", do: data("POST /v1/subjects/sink.a/publishes", onePublish), tooLarge: true},
	{name: "data transact", do: data("POST /v1/transactions", `{"publish":[{"endpoint":"sink","messages":[{"body":"BODY"}]}]}`)},
	{name: "data request", before: (*bodiesRun).replyInGo, do: data("POST /v1/endpoints/asks/requests", oneRequest)},
	{name: "data requestTo", before: (*bodiesRun).replyInGo, do: data("POST /v1/subjects/asks.a/requests", oneRequest)},
	{name: "data reply", before: (*bodiesRun).askAll, do: replyOverHTTP},

	{name: "admin browse", before: (*bodiesRun).news, do: operator("GET /endpoints/news/messages?max_body=1048576", "")},
	{name: "admin listDeadLetters", do: operator("GET /stores/letters/dead-letters?max_body=1048576", "")},
	{name: "admin browseAMQPQueue", before: (*bodiesRun).fanOut, do: operator("GET /amqp/messages?max_body=1048576&queue=qCALLER", "")},
	{name: "admin publish", do: operator("POST /endpoints/sink/messages", oneMessage), tooLarge: true},
	{name: "admin publishAMQP", do: operator("POST /amqp/publish", `{"routing_key":"none","body":"BODY"}`), tooLarge: true},

	{name: "management get", before: (*bodiesRun).fanOut, do: manage("POST /queues/%2F/qCALLER/get", `{"count":1,"ackmode":"ack_requeue_false"}`)},
	{name: "management publish", do: manage("POST /exchanges/%2F/amq.direct/publish", `{"routing_key":"none","payload":"BODY","properties":{}}`)},

	{name: "amqp basic.deliver", before: (*bodiesRun).fanOut, do: overAMQP(consumeOverAMQP)},
	{name: "amqp basic.get-ok", before: (*bodiesRun).fanOut, do: overAMQP(getOverAMQP)},
	{name: "amqp basic.publish", do: overAMQP(confirmOverAMQP)},
	{name: "amqp basic.publish, in a transaction", do: overAMQP(commitOverAMQP)},
	{name: "amqp basic.return", do: overAMQP(returnOverAMQP)},
}

// store creates the value, the dead letter and the queues.
func (r *bodiesRun) store() {
	seats, err := r.client.Map(r.ctx, "cinema", "seats")
	r.check(err)
	_, err = seats.Put(r.ctx, "large", r.body)
	r.check(err)
	_, err = r.client.Publish(r.ctx, "failing", &message.Message{Body: r.body})
	r.check(err)
	s, err := r.client.Subscribe(r.ctx, "failing", perdure.Durable("work"))
	r.check(err)
	d, err := s.Receive(r.ctx)
	r.check(err)
	r.check(errors.Join(d.Reject("for the test"), s.Close(r.ctx)))
	ch := r.channelAt(r.Nodes[0])
	for i := range r.callers {
		_, err = ch.QueueDeclare(fmt.Sprint("q", i), true, false, false, false, nil)
		r.check(errors.Join(err, ch.QueueBind(fmt.Sprint("q", i), "", "amq.fanout", false, nil)))
	}
	_, err = ch.QueueDeclare("short", true, false, false, false, amqp.Table{"x-max-length": 1})
	r.check(err)
}

// news leaves one message for each caller's durable.
func (r *bodiesRun) news() {
	_, err := admin.New(r.client).PurgeStore(r.ctx, "news", 0)
	r.check(errors.Join(err, publishInGo(r.cappedFleet, r.body)))
}

// newsInOneEntry leaves a small message for each caller's durable. A transaction has put it into one log entry with the large body.
func (r *bodiesRun) newsInOneEntry() {
	_, err := admin.New(r.client).PurgeStore(r.ctx, "news", 0)
	r.check(err)
	_, err = r.client.Tx().Publish("sink", &message.Message{Body: r.body}).Publish("news", &message.Message{Body: r.body[:smallPart]}).Commit(r.ctx)
	r.check(err)
	for range 8 { // the entry leaves the cache of the log
		_, err = r.client.Publish(r.ctx, "sink", &message.Message{Body: r.body})
		r.check(err)
	}
}

// fanOut adds one message to each caller's queue.
func (r *bodiesRun) fanOut() {
	ch := r.channelAt(r.Nodes[0])
	r.check(errors.Join(ch.Confirm(false), r.confirmed(ch, "amq.fanout", "")))
}

func (r *bodiesRun) atEnd(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.after = append(r.after, f)
}

// end follows each step.
func (r *bodiesRun) end() {
	for _, f := range r.after {
		f()
	}
	r.after = nil
	_, err := admin.New(r.client).PurgeStore(r.ctx, "asks", 0)
	r.check(err)
}

func (r *bodiesRun) whole(got []byte) error {
	if !bytes.Equal(got, r.body) {
		return fmt.Errorf("the caller has got %d bytes: %.100s", len(got), got)
	}
	return nil
}

func first[T any](all iter.Seq2[T, error], body func(T) []byte) ([]byte, error) {
	for one, err := range all {
		if err != nil {
			return nil, err
		}
		return body(one), nil
	}
	return nil, errors.New("there is no message")
}

// inGo gives each caller a client that uses only its server.
func inGo(do func(*bodiesRun, *perdure.Client, int) ([]byte, error)) func(*bodiesRun, *harness.Node, int) error {
	return func(r *bodiesRun, at *harness.Node, caller int) error {
		c, err := perdure.Connect(r.ctx, at.Client, perdure.WithProxy(perdure.ProxyAlways))
		if err != nil {
			return err
		}
		got, err := do(r, c, caller)
		_ = c.Close(r.ctx) // the caller has its result
		if errors.Is(err, perdure.ErrOverloaded) {
			return refusal(err.Error())
		}
		if err != nil {
			return err
		}
		return r.whole(got)
	}
}

func inMap(do func(context.Context, *perdure.Map) ([]byte, error)) func(*bodiesRun, *harness.Node, int) error {
	return inGo(func(r *bodiesRun, c *perdure.Client, _ int) ([]byte, error) {
		m, err := c.Map(r.ctx, "cinema", "seats")
		if err != nil {
			return nil, err
		}
		return do(r.ctx, m)
	})
}

func getSeat(ctx context.Context, m *perdure.Map) ([]byte, error) {
	e, err := m.Get(ctx, "large")
	return e.Value, err
}

func subscribeToNews(r *bodiesRun, c *perdure.Client, caller int) ([]byte, error) {
	return r.receiveNews(c, perdure.Durable(fmt.Sprint("d", caller)))
}

func subscribeInTurn(r *bodiesRun, c *perdure.Client, caller int) ([]byte, error) {
	return r.receiveNews(c, perdure.Durable(fmt.Sprint("s", caller)), perdure.Standby())
}

// standBy is news for a standard durable of each caller, which lasts until the end of the step.
func (r *bodiesRun) standBy() {
	for i := range r.callers {
		name := fmt.Sprint("s", i)
		s, err := r.client.Subscribe(r.ctx, "news", perdure.Durable(name))
		r.check(err)
		r.check(s.Close(r.ctx))
		r.atEnd(func() { r.check(r.client.Admin().DeleteDurable(r.ctx, "news", name)) })
	}
	r.news()
}

func (r *bodiesRun) receiveNews(c *perdure.Client, options ...perdure.SubscribeOption) ([]byte, error) {
	s, err := c.Subscribe(r.ctx, "news", options...)
	if err != nil {
		return nil, err
	}
	d, err := s.Receive(r.ctx)
	if err != nil {
		return nil, err
	}
	return bytes.Clone(d.Body()), d.AckSync(r.ctx)
}

// smallPart is the size of a message that needs no reservation.
const smallPart = 1000

func subscribeToPart(r *bodiesRun, c *perdure.Client, caller int) ([]byte, error) {
	got, err := subscribeToNews(r, c, caller)
	if len(got) != smallPart {
		return got, err
	}
	return r.body, err
}

// publishPart publishes a message that a relay can pass on before the leader reads any of it.
func publishPart(r *bodiesRun, c *perdure.Client, _ int) ([]byte, error) {
	_, err := c.Publish(r.ctx, "sink", &message.Message{Body: r.body[:3_900_000]})
	return r.body, err
}

func takeOne(ctx context.Context, c *perdure.Client, endpoint, durable string) (perdure.Taken, error) {
	for {
		taken, err := c.Take(ctx, endpoint, durable, perdure.TakeOptions{Wait: time.Second, Lease: time.Hour})
		if err != nil {
			return perdure.Taken{}, err
		}
		if len(taken) > 0 {
			return taken[0], nil
		}
	}
}

func takeNews(r *bodiesRun, c *perdure.Client, caller int) ([]byte, error) {
	taken, err := takeOne(r.ctx, c, "news", fmt.Sprint("d", caller))
	if err != nil {
		return nil, err
	}
	return taken.Body(), nil
}

// replyInGo answers all requests of a step with the large body.
func (r *bodiesRun) replyInGo() {
	ctx, cancel := context.WithCancel(r.ctx)
	s, err := r.client.Subscribe(ctx, "asks", perdure.Durable("work"))
	r.check(err)
	var replies sync.WaitGroup
	replies.Go(func() {
		for d, err := s.Receive(ctx); err == nil; d, err = s.Receive(ctx) {
			_, _ = d.Reply(ctx, &message.Message{Body: r.body}) // the caller notices a failure
			_ = d.Ack()
		}
	})
	r.atEnd(func() {
		cancel()
		replies.Wait()
		r.check(s.Close(r.ctx))
	})
}

func askInGo(r *bodiesRun, c *perdure.Client, _ int) ([]byte, error) {
	reply, err := c.Request(r.ctx, "asks", &message.Message{})
	return reply.Body, err
}

// askAll makes a request for each caller, and takes them all. The callers then only reply: while they encode their
// bodies, this process has no time for other calls.
func (r *bodiesRun) askAll() {
	ctx, cancel := context.WithCancel(r.ctx)
	var asks sync.WaitGroup
	r.atEnd(func() {
		cancel()
		asks.Wait()
	})
	r.receipts = nil
	r.connected.Store(0)
	for range r.callers {
		c, err := perdure.Connect(ctx, r.Connect()) // an inbox takes one large reply at a time
		r.check(err)
		asks.Go(func() {
			if _, err := c.Request(ctx, "asks", &message.Message{}); err != nil && ctx.Err() == nil {
				r.t.Errorf("a requester: %v", err)
			}
			_ = c.Close(ctx) // the replier has the result
		})
		taken, err := takeOne(r.ctx, r.client, "asks", "work")
		r.check(err)
		r.receipts = append(r.receipts, taken.Receipt())
	}
}

func answerInGo(r *bodiesRun, c *perdure.Client, caller int) ([]byte, error) {
	r.connected.Add(1)
	for r.connected.Load() < int64(r.callers) && r.ctx.Err() == nil {
		pause(r.ctx, 10*time.Millisecond)
	}
	for {
		_, err := c.Reply(r.ctx, r.receipts[caller], &message.Message{Body: r.body})
		if !errors.Is(err, perdure.ErrTimeout) || r.ctx.Err() != nil { // 200 replies take longer than one may
			return r.body, err
		}
	}
}

// request sends a call such as "GET /path". It puts the number of the caller and the large body in the place of CALLER and BODY.
func (r *bodiesRun) request(base, call, body string, caller int) (*http.Response, error) {
	method, path, _ := strings.Cut(strings.Replace(call, "CALLER", fmt.Sprint(caller), 1), " ")
	head, tail, large := strings.Cut(body, "BODY")
	parts, length := []io.Reader{strings.NewReader(head)}, len(head)
	if large {
		parts, length = append(parts, bytes.NewReader(r.body), strings.NewReader(tail)), length+len(r.body)+len(tail)
	}
	request := must(http.NewRequestWithContext(r.ctx, method, base+path, io.MultiReader(parts...)))
	request.Header.Set("Content-Type", "application/json")
	request.ContentLength, request.Close = int64(length), true
	if length == 0 {
		request.Body = http.NoBody
	}
	if large {
		request.Header.Set("Expect", "100-continue") // a refusal must not race with the rest of the body
	}
	return http.DefaultClient.Do(request)
}

var clearRefusal = regexp.MustCompile(`OVERLOADED|try again|has more than|too large`)

// answer returns the text of a successful answer.
func (r *bodiesRun) answer(base, call, body string, caller int) ([]byte, error) {
	response, err := r.request(base, call, body, caller)
	if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, net.ErrClosed) {
		return nil, refusal("the server has answered before the end of the body, and closed the connection")
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil || response.StatusCode < 300:
		return text, err
	case response.StatusCode == http.StatusRequestEntityTooLarge || clearRefusal.Match(text):
		return nil, refusal(text)
	}
	return nil, fmt.Errorf("%s: %s %.300s", call, response.Status, text)
}

// overHTTP returns a call at a listener. If it sends no large body, it must get at least a part of one.
func overHTTP(base func(*harness.Node) string, call, body string) func(*bodiesRun, *harness.Node, int) error {
	return func(r *bodiesRun, at *harness.Node, caller int) error {
		text, err := r.answer(base(at), call, body, caller)
		switch {
		case err != nil || strings.Contains(body, "BODY") || bytes.Contains(text, r.body[:40_000]):
			return err
		case bytes.Contains(text, []byte(`"messages":[]`)) && strings.Contains(call, "/receive"):
			return refusal("the receive has no message, and the message stays")
		}
		return fmt.Errorf("%s: %.300s", call, text)
	}
}

func data(call, body string) func(*bodiesRun, *harness.Node, int) error {
	return overHTTP((*harness.Node).URL, call, body)
}

func operator(call, body string) func(*bodiesRun, *harness.Node, int) error {
	return overHTTP(func(n *harness.Node) string { return "http://" + n.Ops + "/api/v1" }, call, body)
}

func manage(call, body string) func(*bodiesRun, *harness.Node, int) error {
	return overHTTP(func(n *harness.Node) string { return "http://guest:guest@" + n.AMQPAPI + "/api" }, call, body)
}

func watchOverHTTP(r *bodiesRun, at *harness.Node, caller int) error {
	response, err := r.request(at.URL(), "GET /v1/endpoints/cinema/maps/seats/watch", "", caller)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadBytes('\n')
		switch {
		case bytes.Contains(line, r.body):
			return nil
		case len(line) < 1000 && clearRefusal.Match(line):
			return refusal(line)
		case err != nil:
			return fmt.Errorf("the watch has ended after %.100q: %w", line, err)
		}
	}
}

func replyOverHTTP(r *bodiesRun, at *harness.Node, caller int) error {
	body := fmt.Sprintf(`{"receipt":"%s","message":{"body":"BODY"}}`, must(r.receipts[caller].MarshalText()))
	_, err := r.answer(at.URL(), "POST /v1/endpoints/asks/replies", body, caller)
	return err
}

// overAMQP gives each caller a connection. The error 506 is a refusal.
func overAMQP(do func(r *bodiesRun, ch *amqp.Channel, queue string) error) func(*bodiesRun, *harness.Node, int) error {
	return func(r *bodiesRun, at *harness.Node, caller int) error {
		conn, err := amqp.DialConfig(at.AMQPURL(), amqp.Config{Heartbeat: time.Minute})
		if err != nil {
			return err
		}
		closed := conn.NotifyClose(make(chan *amqp.Error, 1))
		defer context.AfterFunc(r.ctx, func() { _ = conn.CloseDeadline(time.Now()) })() // it ends a call that hangs
		ch, err := conn.Channel()
		if err == nil {
			err = do(r, ch, fmt.Sprint("q", caller))
		}
		_ = conn.CloseDeadline(time.Now().Add(time.Minute)) // the server may have ended it
		why := <-closed
		switch {
		case err == nil || why == nil:
			return err
		case why.Code == amqp.ResourceError:
			return refusal(why.Reason)
		}
		return errors.Join(err, why)
	}
}

func consumeOverAMQP(r *bodiesRun, ch *amqp.Channel, queue string) error {
	err := ch.Qos(1, 0, false)
	if err != nil {
		return err
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	return r.whole((<-deliveries).Body)
}

func getOverAMQP(r *bodiesRun, ch *amqp.Channel, queue string) error {
	d, _, err := ch.Get(queue, false)
	if err != nil {
		return err
	}
	return r.whole(d.Body)
}

func (r *bodiesRun) confirmed(ch *amqp.Channel, exchange, key string) error {
	answer, err := ch.PublishWithDeferredConfirm(exchange, key, true, false, amqp.Publishing{Body: r.body})
	if err == nil && !answer.Wait() {
		err = errors.New("the message was not confirmed")
	}
	return err
}

func confirmOverAMQP(r *bodiesRun, ch *amqp.Channel, _ string) error {
	return errors.Join(ch.Confirm(false), r.confirmed(ch, "", "short"))
}

// commitOverAMQP sends the body in ten messages, so that each transaction holds memory while it asks for more.
func commitOverAMQP(r *bodiesRun, ch *amqp.Channel, _ string) error {
	err := ch.Tx()
	for i := 0; i < 10 && err == nil; i++ {
		err = ch.Publish("", "short", false, false, amqp.Publishing{Body: r.body[:len(r.body)/10]})
	}
	if err != nil {
		return err
	}
	return ch.TxCommit()
}

func returnOverAMQP(r *bodiesRun, ch *amqp.Channel, _ string) error {
	returned := ch.NotifyReturn(make(chan amqp.Return, 1))
	err := errors.Join(ch.Confirm(false), r.confirmed(ch, "", "nowhere"))
	if err != nil {
		return err
	}
	return r.whole((<-returned).Body)
}
