//go:build integration

package client_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/perduretest"
)

// mapCall is a call of a map. Every value is written by one call only.
type mapCall struct {
	op, key    string
	value, old string
}

// mapAnswer is what it returned.
type mapAnswer struct {
	value   string
	refused bool // the condition did not hold
	unknown bool
}

// tableModel says how a key of a map behaves. Its state is the value, or "" if the key does not exist.
var tableModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) (parts [][]porcupine.Operation) {
		byKey := map[string][]porcupine.Operation{}
		for _, o := range history {
			key := o.Input.(mapCall).key
			byKey[key] = append(byKey[key], o)
		}
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		in, out := input.(mapCall), output.(mapAnswer)
		switch in.op {
		case "get":
			return out.value == state, state
		case "put":
			return true, in.value
		case "delete":
			return true, ""
		}
		if holds := in.old == state; !holds || out.refused {
			return out.unknown || !holds && out.refused, state
		}
		return true, in.value
	},
	DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v: %+v", input, output) },
}

// Maps are linearizable, also while leaders are killed.
func TestMapIsLinearizable(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMapIsLinearizable)
}

func testMapIsLinearizable(t *testing.T) {
	servers := startServers(t, 3, perduretest.Realm(keysRealm(3)))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var mu sync.Mutex
	var history []porcupine.Operation
	began := time.Now()
	var callers sync.WaitGroup
	over, done := make(chan struct{}), make(chan struct{}, 1)
	for id := range 8 {
		m, err := servers.Connect(t).Map(ctx, "seats", "table")
		if err != nil {
			t.Fatal(err)
		}
		callers.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-over:
					return
				case <-time.After(time.Millisecond): // so that the history stays short
				}
				call := mapCall{op: []string{"get", "get", "put", "change", "change", "delete"}[rand.IntN(6)], key: fmt.Sprint(rand.IntN(4)), value: fmt.Sprintf("%d.%d", id, n)}
				o := porcupine.Operation{ClientId: id, Call: int64(time.Since(began))}
				answer, err := useMap(ctx, m, &call, func() { o.Call = int64(time.Since(began)) })
				if err != nil {
					t.Errorf("%+v: %v", call, err)
					return
				}
				if o.Input, o.Output, o.Return = call, answer, int64(time.Since(began)); answer.unknown {
					o.Return = math.MaxInt64
				}
				mu.Lock()
				history = append(history, o)
				mu.Unlock()
				select {
				case done <- struct{}{}:
				default:
				}
			}
		})
	}
	progress := func() {
		for range 300 {
			select {
			case <-done:
			case <-ctx.Done():
				t.Fatal("the calls do not return")
			}
		}
	}
	for range 2 {
		progress()
		killed := servers.Leader()
		servers.Kill(killed)
		progress()
		servers.Restart(killed)
	}
	close(over)
	callers.Wait()
	if len(history) < 100 {
		t.Fatalf("only %d calls", len(history))
	}
	if got := porcupine.CheckOperationsTimeout(tableModel, history, 20*time.Second); got != porcupine.Ok {
		t.Errorf("%d calls: %v", len(history), got)
	}
}

// useMap carries out a call. begin is called before the part that counts.
func useMap(ctx context.Context, m *client.Map, c *mapCall, begin func()) (out mapAnswer, err error) {
	switch c.op {
	case "get":
		var e client.Entry
		e, err = m.Get(ctx, c.key)
		out.value = string(e.Value)
	case "put":
		_, err = m.Put(ctx, c.key, []byte(c.value))
	case "delete":
		err = m.Delete(ctx, c.key)
	case "change":
		var e client.Entry
		if e, err = m.Get(ctx, c.key); err != nil {
			return out, err
		}
		c.old = string(e.Value)
		begin()
		_, err = m.PutIf(ctx, c.key, []byte(c.value), e.Revision)
	}
	out.refused, out.unknown = errors.Is(err, client.ErrConflict), errors.Is(err, client.ErrOutcomeUnknown)
	if out.refused || out.unknown {
		err = nil
	}
	return out, err
}
