package chaos

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/perdure/perdure/client"
)

// overHTTP has the actors of once and leased, and callers of a map, on the data API. Its workers share a durable with
// key_order with a subscriber of package client. The checks are those of once, leased, keyed and registers.
var overHTTP = workload{
	name: "http",
	stores: []store{
		{name: "http", mayLimit: true, keys: "durables: [" + archive + ", {name: work, type: shared, key_order: true, prefetch: 8}, {name: stage, type: shared}]"},
		{name: "http-out", mayLimit: true, keys: "durables: [" + archive + "]"},
		{name: "http-map", mayLimit: true, keys: "durables: [{name: map, type: map}]"},
	},
	drains: []string{"http/work", "http/stage"},
	start: func(r *run) checks {
		in, out := r.ledger("http"), r.ledger("http-out")
		box, order, h := &outbox{g: in}, newKeys(in), &calls{began: time.Now(), byKey: map[string][]porcupine.Operation{}}
		work, stage := &takers{from: in, durable: "work", order: order}, &takers{from: in, durable: "stage", to: out}
		r.sources("http-publisher", 1, func(l *life) error { return box.send(l, throughHTTP(l)) })
		r.sinks("http-worker", 2, work.through(throughHTTP))
		r.actor("http-subscriber-1", "http-worker-1", false, order.work) // it has no messages until the upgrade is over
		r.sinks("http-stage", 1, stage.through(throughHTTP))
		r.sources("http-caller", 2, h.httpCaller)
		return checks{
			audit: func(a *audit) {
				list := a.archive(in)
				box.audit(a, goAPI{c: a.c}, list)
				auditStage(a, in, list, out, a.archive(out))
			},
			final: func() { order.check(r); stage.gotAll(r); h.check(r) },
		}
	},
}

func (h *calls) httpCaller(l *life) (err error) {
	a := newHTTPAPI(l)
	for n := 0; err == nil && l.every(300*time.Millisecond); n++ {
		err = l.endure(h.readAndWrite(l, a, fmt.Sprintf("%s#%d", l.name, n)))
	}
	return err
}

// readAndWrite reads a key. Then it replaces or deletes the value, with or without its ETag as a condition.
func (h *calls) readAndWrite(l *life, a *httpAPI, next string) error {
	key, called := h.key(l), time.Now()
	path := "endpoints/http-map/maps/map/keys/" + key
	var value struct{ Body, Version string }
	err := a.call(l.ctx, http.MethodGet, path, nil, &value)
	var refusal *client.Error
	if errors.As(err, &refusal) && refusal.Reason == "NOT_FOUND" {
		err = nil
	}
	if err = h.record(key, called, access{expects: true, was: value.Body}, err); err != nil || !l.every(20*time.Millisecond) {
		return err
	}
	write := access{sets: true, expects: l.rng.IntN(3) > 0, was: value.Body, next: next}
	method, question := http.MethodPut, object{"body": next}
	var condition []string
	switch {
	case write.expects && value.Version == "":
		condition = []string{"If-None-Match", "*"}
	case write.expects:
		condition = []string{"If-Match", `"` + value.Version + `"`}
	}
	if value.Version != "" && l.rng.IntN(5) == 0 {
		method, question, write.next = http.MethodDelete, nil, ""
	}
	called = time.Now()
	if err = h.record(key, called, write, a.call(l.ctx, method, path, question, new(object), condition...)); err == nil {
		l.step()
	}
	return err
}
