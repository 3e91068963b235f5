//go:build clients && linux

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// goDoor has its driver in the test binary.
type goDoor struct {
	consume func(*driver, order) // runs a consumer until the driver stops
	call    func(*driver, order) error
}

var goDoors = map[string]goDoor{
	"subscription": {(*driver).subscription, (*driver).callWithStream},
	"merge":        {(*driver).merge, (*driver).callWithStream},
	"take":         {func(d *driver, o order) { d.lease(o, d.take) }, (*driver).call},
	"http":         {func(d *driver, o order) { d.lease(o, d.receive) }, (*driver).callOverHTTP},
	"amqp":         {(*driver).consumeOverAMQP, (*driver).callOverAMQP},
}

type driver struct {
	stopped context.Context
	connect func() (*client.Client, error)
	running sync.WaitGroup
	tickets atomic.Int64
	orders  sync.Map     // a channel for each ticket
	pools   sync.Map     // by the first durable of their order
	server  atomic.Int64 // of plain HTTP: counts the failures
}

func drive(door goDoor) {
	stopped, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	d := &driver{stopped: stopped, connect: sync.OnceValues(func() (*client.Client, error) {
		return connectWith(os.Getenv(grpcVariable), os.Getenv(tokenVariable))
	})}
	go func() {
		for input := json.NewDecoder(os.Stdin); ; {
			var o order
			if input.Decode(&o) != nil {
				return
			}
			if handler, ok := d.orders.Load(o.Ticket); ok {
				handler.(chan string) <- o.Do
			} else if o.Call != "" {
				d.running.Go(func() { say(event{Event: "answer", Durable: o.Durable, Text: answerOf(door.call(d, o))}) })
			} else {
				d.running.Go(func() { door.consume(d, o) })
			}
		}
	}()
	say(event{Event: "ready"})
	<-stopped.Done()
	d.running.Wait()
}

func connectWith(addresses, tokenFile string) (*client.Client, error) {
	return client.Connect(context.Background(), addresses, client.WithConnectTimeout(patience),
		client.WithCredentials(client.TokenSource(func(context.Context) (string, error) {
			token, err := os.ReadFile(tokenFile)
			return string(token), err
		})))
}

func say(e event) { _ = json.NewEncoder(os.Stdout).Encode(e) } // fails only if the test has ended

// run starts a part of a consumer, and reports if it fails.
func (d *driver) run(durable string, part func() error) {
	d.running.Go(func() {
		if err := part(); err != nil {
			say(event{Event: "ended", Durable: durable, Text: err.Error()})
		}
	})
}

// handle is the handler of all doors. Its ctx is their way to say that the message is lost.
func (d *driver) handle(ctx context.Context, e event, settle func(verb string, lease time.Duration) error) (err error) {
	orders := make(chan string, 1)
	e.Event, e.Ticket = "begin", int(d.tickets.Add(1))
	d.orders.Store(e.Ticket, orders)
	say(e)
	for err == nil {
		switch do := <-orders; do {
		case doReturn:
			return nil
		case doFail:
			return errors.New(complaint)
		case doWatch:
			<-ctx.Done()
			e.Event = "lost"
			say(e)
		case doReject:
			return settle(do, 0)
		case doExtend:
			err = settle(do, time.Hour)
		}
	}
	return err
}

// Calls

func answerOf(err error) string {
	if refusal, ok := errors.AsType[*client.Error](err); ok {
		return refusal.Reason + ": " + err.Error()
	} else if err != nil {
		return err.Error()
	}
	return "OK"
}

func (o order) options() []client.SubscribeOption {
	options := []client.SubscribeOption{client.Shared(), client.Subjects(o.Subjects...)}
	if r := o.Rules; r != nil {
		options = append(options, client.WithRules(client.Rules{
			MaxDeliveries: r.MaxDeliveries, Backoff: []time.Duration{time.Duration(r.Backoff) * time.Millisecond}, DeadLetter: r.DeadLetter, Priorities: r.Priorities,
		}))
	}
	return options
}

func (d *driver) call(o order) error {
	ctx := context.Background()
	c, err := d.connect()
	if err != nil {
		return err
	}
	switch o.Call {
	case callCreate:
		_, err = c.Admin().EnsureDurable(ctx, jobsEndpoint, o.Durable, o.options()...)
	case callChange:
		_, err = c.ChangeDurable(ctx, jobsEndpoint, o.Durable, client.Subjects(o.Subjects...))
	case callPublish:
		_, err = c.Tx().NoWait().Publish(jobsEndpoint, (&message.Message{Body: []byte(o.Body)}).SetString("to", o.Durable)).Commit(ctx)
	case callLimit:
		pool, _ := d.pools.Load(o.Durable)
		err = pool.(*client.Pool).SetLimit(ctx, o.Limit)
	}
	return err
}

// callWithStream creates a durable by subscribing to it.
func (d *driver) callWithStream(o order) error {
	c, err := d.connect()
	if err != nil || o.Call != callCreate {
		return d.call(o)
	}
	s, err := c.Subscribe(context.Background(), jobsEndpoint, append(o.options(), client.Durable(o.Durable))...)
	if err != nil {
		return err
	}
	return s.Close(context.Background())
}

func (d *driver) callOverHTTP(o order) error {
	method, path, request := http.MethodPatch, "durables/"+o.Durable, map[string]any{"subjects": o.Subjects}
	switch o.Call {
	case callCreate:
		method, request["kind"] = http.MethodPut, "shared"
	case callPublish:
		method, path = http.MethodPost, "messages?timeout=2s"
		request = map[string]any{"messages": []any{map[string]any{"body": o.Body, "fields": map[string]any{"to": o.Durable}}}}
	}
	if r := o.Rules; r != nil {
		request["rules"] = map[string]any{
			"max_deliveries": r.MaxDeliveries, "backoff": []string{fmt.Sprint(r.Backoff, "ms")}, "dead_letter": r.DeadLetter, "priorities": r.Priorities,
		}
	}
	return d.request(method, path, request, new(any))
}

// Subscriptions

func (d *driver) subscription(o order) {
	subscribe := d.subscriber(o)
	for _, durable := range o.Consume {
		d.run(durable, func() error {
			s, err := subscribe(durable)
			if err != nil {
				return err
			}
			return d.consume(o, s)
		})
	}
}

func (d *driver) merge(o order) {
	d.run(o.Consume[0], func() error {
		var subs []*client.Subscription
		subscribe := d.subscriber(o)
		for _, durable := range append([]string{idleDurable}, o.Consume...) {
			s, err := subscribe(durable)
			if err != nil {
				return err
			}
			subs = append(subs, s)
		}
		return d.consume(o, client.Merge(subs...))
	})
}

// subscriber returns a function that opens the subscriptions of an order.
func (d *driver) subscriber(o order) func(durable string) (*client.Subscription, error) {
	options := []client.SubscribeOption{client.MustExist()}
	c, err := d.connect()
	if err == nil && o.Limit > 0 {
		var pool *client.Pool
		pool, err = c.NewPool(o.Limit)
		d.pools.Store(o.Consume[0], pool)
		options = append(options, client.InPool(pool))
	}
	return func(durable string) (*client.Subscription, error) {
		if err != nil {
			return nil, err
		}
		return c.Subscribe(context.Background(), jobsEndpoint, append([]client.SubscribeOption{client.Durable(durable)}, options...)...)
	}
}

type consumable interface {
	Consume(context.Context, client.Handler, ...client.ConsumeOption) error
	Drain(context.Context) error
}

func (d *driver) consume(o order, from consumable) error {
	d.run(o.Consume[0], func() error {
		<-d.stopped.Done()
		return from.Drain(context.Background())
	})
	return from.Consume(context.Background(), func(ctx context.Context, m client.Delivery) error {
		e := event{Durable: m.Durable(), Text: string(m.Body()), Failed: m.FailedDeliveries()}
		return d.handle(ctx, e, func(verb string, lease time.Duration) error {
			if verb == doReject {
				return m.Reject(complaint)
			}
			return m.Extend(lease)
		})
	}, client.Workers(o.Workers))
}

// Leases

// leased is a message of a door that has no handlers. The verbs of settle are those of the data API.
type leased struct {
	event
	settle func(verb string, lease time.Duration) error
}

// lease runs the loop that users of such a door write. next returns nil if no message has come.
func (d *driver) lease(o order, next func(durable string, o order) (*leased, error)) {
	for _, durable := range o.Consume {
		for range o.Workers {
			d.run(durable, func() error {
				for d.stopped.Err() == nil {
					m, err := next(durable, o)
					if m != nil {
						err = d.work(o, m)
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		}
	}
}

func (d *driver) work(o order, m *leased) error {
	done := make(chan struct{})
	defer close(done)
	if lease := time.Duration(o.Lease) * time.Millisecond; o.Renew && lease > 0 {
		go func() {
			for tick := time.Tick(lease / 3); ; {
				select {
				case <-tick:
					_ = m.settle("extend", lease) // the next one may succeed
				case <-done:
					return
				}
			}
		}()
	}
	rejected := false
	err := d.handle(context.Background(), m.event, func(verb string, lease time.Duration) error {
		rejected = verb == doReject
		return m.settle(verb, lease)
	})
	if rejected {
		return err
	} else if err != nil {
		return m.settle("nack", 0)
	}
	return m.settle("ack", 0)
}

func (d *driver) take(durable string, o order) (*leased, error) {
	c, err := d.connect()
	if err != nil {
		return nil, err
	}
	options := client.TakeOptions{Wait: time.Duration(o.Wait) * time.Millisecond, Lease: time.Duration(o.Lease) * time.Millisecond}
	taken, err := c.Take(context.Background(), jobsEndpoint, durable, options)
	if len(taken) == 0 {
		return nil, err
	}
	m, r := taken[0], taken[0].Receipt()
	return &leased{event{Durable: durable, Text: string(m.Body()), Failed: m.FailedDeliveries()}, func(verb string, lease time.Duration) error {
		how := map[string]client.Settlement{
			"ack": client.Ack(r), "nack": client.Nack(r, 0, complaint), "reject": client.Reject(r, complaint), "extend": client.Extend(r, lease),
		}
		_, err := c.Settle(context.Background(), jobsEndpoint, durable, how[verb]) // the ledger shows the effect of a refusal
		return err
	}}, nil
}

func (d *driver) receive(durable string, o order) (*leased, error) {
	var answer struct {
		Messages []struct {
			Receipt, Body string
			Failed        int `json:"failed_deliveries"`
		}
	}
	request := map[string]any{"wait": fmt.Sprint(o.Wait, "ms")}
	if o.Lease > 0 {
		request["lease"] = fmt.Sprint(o.Lease, "ms")
	}
	if err := d.post(durable+"/receive", request, &answer); err != nil || len(answer.Messages) == 0 {
		return nil, err
	}
	m := answer.Messages[0]
	return &leased{event{Durable: durable, Text: m.Body, Failed: m.Failed}, func(verb string, lease time.Duration) error {
		request := map[string]any{verb: []string{m.Receipt}}
		if verb == "extend" {
			request["lease"] = lease.String()
		} else if verb != "ack" {
			request["reason"] = complaint
		}
		return d.post(durable+"/settle", request, new(any))
	}}, nil
}

func (d *driver) post(path string, request, answer any) error {
	return d.request(http.MethodPost, "durables/"+path, request, answer)
}

// request repeats a request at the next server, unless its status is 200 or 4xx, or the store is full.
func (d *driver) request(method, path string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	for urls := strings.Split(os.Getenv(httpVariable), ","); ; harness.Pause(300 * time.Millisecond) {
		server := d.server.Load()
		status, text, err := requestOnce(method, urls[int(server)%len(urls)]+"/v1/endpoints/"+jobsEndpoint+"/"+path, body)
		switch {
		case err != nil || status >= 500 && !bytes.Contains(text, []byte("STORE_FULL")):
			d.server.CompareAndSwap(server, server+1)
		case status == http.StatusOK:
			return json.Unmarshal(text, answer)
		default:
			return fmt.Errorf("status %d: %s", status, text)
		}
	}
}

func requestOnce(method, url string, body []byte) (status int, text []byte, err error) {
	token, err := os.ReadFile(os.Getenv(tokenVariable))
	if err != nil {
		return 0, nil, err
	}
	r, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+string(token))
	r.Header.Set("Perdure-Client", fmt.Sprint("process-", os.Getpid()))
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer answer.Body.Close()
	text, err = io.ReadAll(answer.Body)
	return answer.StatusCode, text, err
}
