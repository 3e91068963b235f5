//go:build integration

package dataapi

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
)

// fillRoom takes all memory of a kind for a time.
func (n *node) fillRoom(kind meter.Kind, lasting time.Duration) {
	line, others := n.api.host.Meter().Open(nil), new([2]meter.Request)
	n.api.host.Meter().SetPlaces(kind, 100)
	_, most := n.api.host.Meter().Bytes(kind)
	for i := range others {
		line.Begin(&others[i], 0, nil)
		err := others[i].Enter(n.T.Context(), kind, meter.Party{Store: "orders"}, nil)
		if err != nil {
			n.T.Fatal(err)
		}
		others[i].Count(most/2 + meter.FreeBytes)
	}
	time.AfterFunc(lasting, func() {
		others[0].Close()
		others[1].Close()
		line.Close()
	})
}

// A delivery has 2 s, and waits 10 s for room. It must not fail meanwhile, but it must fail afterwards.
func TestTheWaitForRoomCountsForNoTimeout(t *testing.T) {
	t.Parallel()
	const wait, size = 10 * time.Second, 2 << 20
	receivers := map[string]func(at *node) (failed func() int){
		"lease": func(at *node) func() int {
			v := at.visit(nil)
			return func() int {
				got := messagesOf(v.Do("POST "+kitchen+"/receive", nil))
				if len(got) != 1 {
					at.T.Fatalf("the receive has %d messages", len(got))
				}
				return got[0].FailedDeliveries
			}
		},
		"subscriber": func(at *node) func() int {
			s := must(at.Connect(client.WithProxy(client.ProxyAlways)).Subscribe(at.T.Context(), "orders", client.Durable("kitchen")))
			return func() int { return must(s.Receive(at.T.Context())).FailedDeliveries() }
		},
	}
	for name, receiver := range receivers {
		for _, where := range []string{"the leader", "the relay", "the leader of a relay"} {
			t.Run(name+" at "+where, func(t *testing.T) {
				testnet.Bubble(t, func(t *testing.T) {
					nodes := start(t, 3, nil)
					host, at := nodes[0], nodes[1]
					host.Apply(strings.Replace(shop(1), "dead_letter: failed}", "dead_letter: failed, ack_timeout: 2s}", 1))
					switch where {
					case "the leader":
						at = host
						host.fillRoom(meter.Delivers, wait)
					case "the relay":
						at.fillRoom(meter.Delivers, wait)
					default:
						host.fillRoom(meter.Relays, wait)
					}
					began, failed := time.Now(), receiver(at)
					must(host.Connect().Publish(t.Context(), "orders", &message.Message{Body: []byte(strings.Repeat("a", size))}))
					first := failed()
					if first != 0 || time.Since(began) < wait { // the time of the bubble passes only while all wait
						t.Errorf("the message comes after %v, with %d failed deliveries", time.Since(began), first)
					}
					second := failed()
					if second != 1 || time.Since(began).Round(time.Second) != wait+2*time.Second {
						t.Errorf("the message comes again after %v, with %d failed deliveries", time.Since(began), second)
					}
				})
			})
		}
	}
}

func TestAReceiveWaitsForTheRoomOfItsAnswer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n, v := single(t)
		v.Do("POST "+orders+"/messages", bodies(strings.Repeat("a", 1<<20)))
		n.fillRoom(meter.Settles, 10*time.Second)
		v.Ask("POST "+kitchen+"/receive?wait=0s", nil).Refused(503, "OVERLOADED", "large")
		got := messagesOf(v.Do("POST "+kitchen+"/receive", nil))
		if len(got) != 1 || got[0].FailedDeliveries != 0 {
			t.Errorf("the receive has %d messages", len(got))
		}
	})
}

func TestAnAbandonedTakeIsNotLoaded(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const size = 1 << 20
		n, v := single(t)
		v.Do("POST "+orders+"/messages", bodies(strings.Repeat("a", size)))
		n.fillRoom(meter.Delivers, 10*time.Second)
		c, before := n.Connect(), n.Traffic()
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			_, err := c.Take(ctx, "orders", "kitchen", client.TakeOptions{Wait: time.Minute})
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("a take without room: %v", err)
			}
		}
		taken := must(c.Take(t.Context(), "orders", "kitchen", client.TakeOptions{Wait: time.Minute}))
		if moved := n.Traffic() - before; len(taken) != 1 || moved > 2*size {
			t.Errorf("%d messages have come in %d bytes", len(taken), moved)
		}
	})
}
