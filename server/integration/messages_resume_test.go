//go:build integration

package integration

import (
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
)

// A subscriber keeps what it names, whether the server has ended its stream or has not noticed the end.
func TestSubscriberResumesWithItsMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSubscriberResumesWithItsMessages)
}

func testSubscriberResumesWithItsMessages(t *testing.T) {
	for _, durable := range []string{"audit", "delays"} {
		n := start(t, testRealm)
		open := &perdurepb.SubscribeOpen{Endpoint: "flights", Durable: durable, Process: 1, Holder: &perdurepb.Holder{Id: 7, Stream: 1}}
		s := n.mustSubscriber(open)
		n.mustPublisher("flights").stored(1, 1, bodies("a", "b", "c"))
		s.receive(3)
		open.ResumesDurable, open.ResumesLineage = s.opened.DurableId, s.opened.Lineage
		open.Holder.Held = []*perdurepb.HeldRange{{First: 1, Last: 2}}
		for _, expires := range []bool{true, false} {
			for _, c := range n.Guard.Streams() {
				if expires && strings.HasSuffix(c.Method, "/Subscribe") {
					c.End(fault.Newf(perdurepb.Reason_REASON_UNAUTHENTICATED, "the token has expired"))
					for err := error(nil); err == nil; {
						_, err = s.stream.Recv()
					}
				}
			}
			open.Holder.Stream++
			if s = n.mustSubscriber(open); !s.opened.Resumed || s.opened.Kept != 2 {
				t.Fatalf("%s: opened %v", durable, s.opened)
			}
			s.say(&perdurepb.SubscribeRequest{Credit: &perdurepb.Credit{Messages: 9, Bytes: 999}})
			if d := s.frame().GetDelivery(); !slices.Equal(d.GetIds(), []uint64{3, 3}) || len(d.GetCounted()) > 0 {
				t.Errorf("%s: delivery %v, want only the prefetched message, without a count", durable, d)
			}
		}
	}
}

func TestLimitsOfAHolder(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLimitsOfAHolder)
}

func testLimitsOfAHolder(t *testing.T) {
	n := start(t, testRealm)
	for _, h := range []*perdurepb.Holder{
		{Held: []*perdurepb.HeldRange{{First: 0, Last: 1}}},
		{Held: []*perdurepb.HeldRange{{First: 2, Last: 1}}},
		{Held: []*perdurepb.HeldRange{{First: 1, Last: 1<<64 - 1}}},
		{Held: []*perdurepb.HeldRange{{First: 1, Last: maxHeldMessages}, {First: 1, Last: 1}}},
		{Held: slices.Repeat([]*perdurepb.HeldRange{{First: 1, Last: 1}}, streaming.MaxHeldRanges+1)},
		{Closed: make([]uint64, streaming.MaxClosed+1)},
	} {
		h.Id = 7
		_, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: "delays", Holder: h})
		wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	}
}
