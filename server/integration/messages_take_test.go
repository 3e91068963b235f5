//go:build integration

package integration

import (
	"math"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

func TestInvalidFramesOfTake(t *testing.T) {
	const lease, ack = 1 << 63, perdurepb.LeaseSettlement_VERB_ACK
	settle := func(s *perdurepb.LeaseSettlement) *perdurepb.TakeRequest {
		return &perdurepb.TakeRequest{Settlements: []*perdurepb.LeaseSettlement{s}, Ticket: 1}
	}
	take := func(k ...*perdurepb.Take) *perdurepb.TakeRequest { return &perdurepb.TakeRequest{Takes: k} }
	for name, frame := range map[string]*perdurepb.TakeRequest{
		"a subscription is abandoned": {Abandon: []uint64{7}},
		"a subscription settles":      settle(&perdurepb.LeaseSettlement{Verb: ack, Lease: 7, First: 1, Last: 1}),
		"no verb":                     settle(&perdurepb.LeaseSettlement{Lease: lease, First: 1, Last: 1}),
		"no id":                       settle(&perdurepb.LeaseSettlement{Verb: ack, Lease: lease}),
		"the highest number":          settle(&perdurepb.LeaseSettlement{Verb: ack, Lease: lease, First: math.MaxUint64, Last: math.MaxUint64}),
		"too many ids":                settle(&perdurepb.LeaseSettlement{Verb: ack, Lease: lease, First: 1, Last: streaming.MaxSettled + 1}),
		"a long reason":               settle(&perdurepb.LeaseSettlement{Verb: ack, Lease: lease, First: 1, Last: 1, Reason: strings.Repeat("x", 1025)}),
		"a short extension":           settle(&perdurepb.LeaseSettlement{Verb: perdurepb.LeaseSettlement_VERB_EXTEND, Lease: lease, First: 1, Last: 1, Ms: 99}),
		"no lease":                    take(&perdurepb.Take{MaxMessages: 1}),
		"no messages":                 take(&perdurepb.Take{Lease: lease}),
		"a long lease":                take(&perdurepb.Take{Lease: lease, MaxMessages: 1, LeaseMs: math.MaxUint64}),
		"one lease twice":             take(&perdurepb.Take{Lease: lease, MaxMessages: 1}, &perdurepb.Take{Lease: lease, MaxMessages: 1}),
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				n := start(t, testRealm)
				stream, err := n.messages.Take(n.ctx())
				if err != nil {
					t.Fatal(err)
				}
				_ = stream.Send(&perdurepb.TakeRequest{Endpoint: "flights", Durable: "delays"}) // Recv has the reason
				_ = stream.Send(frame)
				for err == nil {
					_, err = stream.Recv()
				}
				wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
			})
		})
	}
}
