package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// A burst of single messages passes through a store whose limit is lower than the size of a batch.
func TestBurstLargerThanTheStore(t *testing.T) {
	t.Parallel()
	realm := strings.Replace(keysRealm(1), "durables:\n          - {name: table, type: map}", "message_limit: 300\n        durables: [{name: all, type: standard}]", 1)
	c := perduretest.Start(t, perduretest.Realm(realm)).Connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	s, err := c.Subscribe(ctx, "seats", client.Durable("all"))
	if err != nil {
		t.Fatal(err)
	}
	p, err := c.Publisher(ctx, "seats", client.WithCompression(message.CompressS2))
	if err != nil {
		t.Fatal(err)
	}
	futures := make([]client.Future, 1500)
	for i := range futures {
		m := text(fmt.Sprint(i))
		if i%400 == 1 {
			m.SetInt("number", int64(i)).TTL = time.Hour
		}
		futures[i] = p.PublishAsync(ctx, m)
	}
	ids := make([]message.ID, len(futures))
	for i := range ids {
		d, err := s.Receive(ctx)
		if err != nil || string(d.Body()) != fmt.Sprint(i) {
			t.Fatalf("message %d is %q: %v", i, d.Body(), err)
		}
		ids[i] = d.ID()
		check(t, "acknowledge", d.Ack(), nil)
	}
	for i, f := range futures {
		if r, err := f.Wait(ctx); err != nil || r.ID != ids[i] {
			t.Fatalf("message %d has the id %v, and its receipt %v: %v", i, ids[i], r.ID, err)
		}
	}
}

// Each message of a batch that was cut has its own outcome, also if streams break and the retry duration ends.
func TestOutcomesOfCutBatches(t *testing.T) {
	for _, retry := range []time.Duration{client.RetryForever, time.Second} {
		inWorld(t, func(t *testing.T, w *world) {
			c := w.connect(client.WithRetry(retry))
			defer closeAll(t, c)
			p := publisher(t, c, client.WithBatchTarget(500), client.WithWindow(2, 1<<20))
			random := rand.New(rand.NewPCG(1, 2))
			w.with(func() {
				w.store.room = 3
				w.onBatch = func(*perdurepb.PublishRequest) verdict {
					return verdict{pause: time.Millisecond, lose: random.IntN(20) == 0, drop: random.IntN(20) == 0}
				}
			})
			defer w.with(func() { w.store.room = 0 }) // so that Close ends after a failure
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			var futures []client.Future
			for _, body := range numbered(500) {
				futures = append(futures, p.PublishAsync(ctx, text(body)))
			}
			flushed := p.Flush(ctx)
			stored := w.stored()
			for i, f := range futures {
				r, err := f.Wait(ctx)
				at := slices.Index(stored, fmt.Sprint(i))
				if err == nil && r.ID != message.ID(at+1) || err != nil && !errors.Is(err, client.ErrOutcomeUnknown) && at >= 0 {
					t.Fatalf("message %d is at place %d, and has the id %v: %v", i, at, r.ID, err)
				}
			}
			if retry == client.RetryForever {
				check(t, "flush", flushed, nil)
				wantStored(t, w, numbered(500))
			}
		})
	}
}

// The messages of PublishBatch stay together, also if the store has room for some of them.
func TestFullStoreCutsNoAtomicBatch(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect(client.WithRetry(time.Second))
		defer closeAll(t, c)
		w.with(func() { w.store.room = 1 })
		_, err := publisher(t, c).PublishBatch(t.Context(), []*message.Message{text("a"), text("b")})
		check(t, "publish", err, client.ErrStoreFull)
		wantStored(t, w, nil)
	})
}
