//go:build clients && linux

package clients

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// The third server returns far behind, over a slow network. Once it is ready, the cluster must work without the second one.
func TestReadyMeansThatTheNextServerMayStop(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		w := newVirtualWorld(t, nil, "", false, 3)
		s := &scene{world: w, t: t, client: w.connect(), servers: state{}.servers(), durability: "sync"}
		s.define("")
		s.lead("s1")
		w.stop(2)
		for range 100 {
			body := make([]byte, 60<<10)
			_, _ = rand.Read(body) // never fails
			_, err := s.client.Publish(t.Context(), "results", &message.Message{Body: body})
			must(t, err)
		}
		w.network.Set(testnet.Around("s3"), testnet.Link{Rate: 1 << 20})
		w.start(2)
		w.stop(1)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // the time of the bubble passes only while all wait
		defer cancel()
		_, err := s.client.Publish(ctx, "results", &message.Message{})
		must(t, err)
	})
}
