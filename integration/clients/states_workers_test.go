//go:build clients && linux

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server"
)

// shift is the life of one worker of the table of states, in virtual time.
type shift struct {
	*pipeline
	world    *virtualWorld
	host     string
	alive    context.Context // ends with a crash
	wanted   context.Context // also ends if the worker is to stop in good order
	failures int             // each one leads to the next server
}

func (w *virtualWorld) newShift(p *pipeline) *shift {
	w.shifts++
	return &shift{pipeline: p, world: w, host: fmt.Sprint("worker-", w.shifts), alive: w.t.Context()}
}

func (s *shift) server() *server.Config {
	return &s.world.servers[s.failures%len(s.world.servers)].Config
}

func (s *shift) withClient(work func(*client.Client) error) error {
	c, err := s.world.connectFrom(s.wanted, s.host)
	if err != nil {
		return err
	}
	return errors.Join(work(c), c.Close(s.alive))
}

// goJob is a client.Delivery or a client.Taken.
type goJob interface {
	Message() (message.Message, error)
	DeliveryCount() int
}

func (s *shift) passOn(c *client.Client, job goJob) error {
	m, err := job.Message()
	if err != nil {
		return err
	}
	if err := s.alive.Err(); err != nil {
		return err
	}
	s.handle(string(m.Body), job.DeliveryCount() > 0)
	_, err = c.Publish(s.alive, "results", &m)
	return err
}

func (s *shift) subscribe() error { return s.consume(s.source) }
func (s *shift) merge() error     { return s.consume(idleDurable, s.source) }

func (s *shift) consume(durables ...string) error {
	return s.withClient(func(c *client.Client) error {
		var subs []*client.Subscription
		for _, name := range durables {
			sub, err := c.Subscribe(s.wanted, jobsEndpoint, client.Durable(name))
			if err != nil {
				return err
			}
			subs = append(subs, sub)
		}
		var from consumable = subs[0]
		if len(subs) > 1 {
			from = client.Merge(subs...)
		}
		drained := make(chan error, 1)
		cancel := context.AfterFunc(s.wanted, func() { drained <- from.Drain(s.alive) })
		err := from.Consume(s.alive, func(_ context.Context, d client.Delivery) error { return s.passOn(c, d) })
		if cancel() {
			return err
		}
		return errors.Join(err, <-drained)
	})
}

func (s *shift) take() error {
	return s.withClient(func(c *client.Client) error {
		for s.wanted.Err() == nil {
			jobs, err := c.Take(s.alive, jobsEndpoint, s.source, client.TakeOptions{Wait: 20 * time.Second})
			if err != nil {
				return err
			}
			for _, job := range jobs {
				if err := s.passOn(c, job); err != nil {
					return err
				}
				if _, err := c.Settle(s.alive, jobsEndpoint, s.source, client.Ack(job.Receipt())); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// poll works over plain HTTP. After an error, it leaves its job to the end of the lease.
func (s *shift) poll() error {
	type object = map[string]any
	web := &http.Client{Transport: &http.Transport{DialContext: s.world.network.Host(s.host).DialContext}}
	defer web.CloseIdleConnections()
	durable := jobsEndpoint + "/durables/" + s.source
	for s.wanted.Err() == nil {
		var answer struct {
			Messages []struct {
				Body, Receipt string
				Count         int `json:"delivery_count"`
			}
		}
		if err := s.post(web, durable+"/receive", object{}, &answer); err != nil {
			return err
		}
		for _, job := range answer.Messages {
			s.handle(job.Body, job.Count > 0)
			if err := s.post(web, "results/messages", object{"messages": []object{{"body": job.Body}}}, new(any)); err != nil {
				return err
			}
			if err := s.post(web, durable+"/settle", object{"ack": []string{job.Receipt}}, new(any)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *shift) post(web *http.Client, path string, request, answer any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(s.alive, http.MethodPost, "http://"+s.server().ListenHTTP+"/v1/endpoints/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := web.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(answer)
}

func (s *shift) withConnection(work func(*amqp.Connection) error) error {
	dial := func(_, address string) (net.Conn, error) { return s.world.network.Host(s.host).Dial(s.alive, address) }
	c, err := amqp.DialConfig("amqp://"+s.server().ListenAMQP, amqp.Config{Dial: dial})
	if err != nil {
		return err
	}
	defer c.Close()
	return work(c)
}

// withChannel closes only the connection at the end, as many libraries do.
func (s *shift) withChannel(work func(*amqp.Channel) error) error {
	return s.withConnection(func(c *amqp.Connection) error {
		ch, err := c.Channel()
		if err != nil {
			return err
		}
		return work(ch)
	})
}

// fillQueue declares the queues, and publishes the jobs.
func (s *shift) fillQueue(ttl time.Duration) error {
	return s.withChannel(func(ch *amqp.Channel) error {
		_, jobs := ch.QueueDeclare(s.source, true, false, false, false, s.queue)
		_, results := ch.QueueDeclare("results", true, false, false, false, nil)
		err := errors.Join(jobs, results,
			ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "x-consistent-hash"}),
			ch.QueueBind("results", "1", "later", false, nil), ch.Tx())
		for n := 0; n < s.jobs && err == nil; n++ {
			m := amqp.Publishing{Body: []byte(s.job(n))}
			if ttl > 0 {
				m.Expiration = fmt.Sprint(ttl.Milliseconds())
			}
			err = ch.Publish("", s.source, false, false, m)
		}
		return errors.Join(err, ch.TxCommit())
	})
}

// amqpWorker receives, publishes and acknowledges. Like Celery, it also acknowledges a job whose result has got basic.nack.
type amqpWorker struct {
	confirms bool
	commits  bool // each result and acknowledgement are a transaction
	apart    bool // it publishes on a second channel
	delays   bool // its results pass a delayed exchange that routes by a hash
	prefetch int  // 0 is no limit
	batches  bool // it acknowledges when no job has come for a second
	standbys int  // further consumers, which must get no job
}

// run works on one connection.
func (a amqpWorker) run(s *shift) error {
	return s.withConnection(func(c *amqp.Connection) error {
		ch, err := c.Channel()
		out := ch
		if err == nil && a.apart {
			out, err = c.Channel()
		}
		if err != nil {
			return err
		}
		return a.consume(s, ch, out)
	})
}

// runOnTwo publishes on a second connection.
func (a amqpWorker) runOnTwo(s *shift) error {
	return s.withChannel(func(ch *amqp.Channel) error {
		return s.withChannel(func(out *amqp.Channel) error { return a.consume(s, ch, out) })
	})
}

// consume receives and acknowledges on ch, and publishes on out.
func (a amqpWorker) consume(s *shift, ch, out *amqp.Channel) error {
	err := ch.Qos(a.prefetch, 0, false)
	if a.confirms {
		err = errors.Join(err, out.Confirm(false))
	}
	if a.commits {
		err = errors.Join(err, ch.Tx())
	}
	if err != nil {
		return err
	}
	jobs, err := ch.Consume(s.source, "", false, false, false, false, nil)
	for i := 0; i < a.standbys && err == nil; i++ {
		_, err = ch.Consume(s.source, "", false, false, false, false, nil)
	}
	var flush <-chan time.Time
	var last amqp.Delivery
	for err == nil && s.wanted.Err() == nil {
		select {
		case <-s.wanted.Done():
		case <-flush:
			err = last.Ack(true)
		case job, open := <-jobs:
			if !open {
				return amqp.ErrClosed
			}
			err = a.work(s, out, job)
			if a.batches {
				last, flush = job, time.After(time.Second)
			}
		}
	}
	return err
}

func (a amqpWorker) work(s *shift, out *amqp.Channel, job amqp.Delivery) error {
	s.handle(string(job.Body), job.Redelivered)
	result := amqp.Publishing{Body: []byte(string(job.Body) + doneSuffix), Expiration: job.Expiration}
	exchange := ""
	if a.delays {
		exchange, result.Headers = "later", amqp.Table{"x-delay": 50}
	}
	confirmation, err := out.PublishWithDeferredConfirm(exchange, "results", false, false, result)
	switch {
	case err != nil || a.batches:
		return err
	case a.confirms && !confirmation.Wait() && out.IsClosed():
		return amqp.ErrClosed
	case a.commits:
		return errors.Join(job.Ack(false), out.TxCommit())
	}
	return job.Ack(false)
}
