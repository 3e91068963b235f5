//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// A lock needs the permission coordinate. A holder that loses the permission loses the lock.
func TestLocksNeedCoordinate(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLocksNeedCoordinate)
}

func testLocksNeedCoordinate(t *testing.T) {
	ours := newAuthority(t)
	n := securedServer(t, ours)
	const second = "    - {name: second, allow: [{may: [coordinate], clusters: [main]}]}\n"
	n.apply(secured() + second)
	request := func(user string, member uint64) perdurepb.Messages_JoinClient {
		stream, err := perdurepb.NewMessagesClient(n.dial(ours.client(ours.issue(user, time.Now())))).Join(n.ctx())
		if err != nil {
			t.Fatal(err)
		}
		// Recv has the reason if Send fails.
		_ = stream.Send(&perdurepb.JoinRequest{Endpoint: "flights", Name: "L", Lock: true, Member: member, LeaseMs: maxLease})
		return stream
	}
	granted := func(stream perdurepb.Messages_JoinClient) error {
		for {
			if m, err := stream.Recv(); err != nil || m.GetPlace().GetOrdinal() == 1 {
				return err
			}
		}
	}
	for _, user := range []string{"publish", "subscribe", "administer"} {
		wantReason(t, granted(request(user, 1)), perdurepb.Reason_REASON_PERMISSION_DENIED)
	}
	holder := request("coordinate", 2)
	if err := granted(holder); err != nil {
		t.Fatal(err)
	}
	n.apply(strings.Replace(secured(), "{name: coordinate,", "{name: retired,", 1) + second)
	wantReason(t, granted(holder), perdurepb.Reason_REASON_PERMISSION_DENIED)
	if err := granted(request("second", 3)); err != nil {
		t.Fatal(err)
	}
}
