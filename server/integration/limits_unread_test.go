//go:build integration

package integration

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server/meter"
)

// browseUnread opens many browsers of the server to, through n, that do not read. Together they want
// more than a server holds for its clients.
func (n *node) browseUnread(to *node) {
	n.t.Helper()
	const size, each = 4 << 20, 8
	ended := func() int { return strings.Count(n.log.String()+to.log.String(), "ended requests") }
	before := ended()
	ctx, cancel := context.WithCancel(n.t.Context())
	defer cancel()
	for range meter.Limit / size / each * 3 / 2 {
		conn := dialGRPC(n.t, n.ClientAddr(), grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10))
		var cc grpc.ClientConnInterface = conn
		if to != n {
			cc = relayed{conn, to.ClientAddr()}
		}
		for range each {
			if _, err := perdurepb.NewMessagesClient(cc).Browse(ctx, &perdurepb.BrowseRequest{Endpoint: "flights"}); err != nil {
				n.t.Fatal(err)
			}
		}
	}
	n.until("it has ended some that do not read", func() bool {
		if held := n.Meter.Held(); held > 2*meter.Limit {
			n.t.Fatalf("it holds %d MiB", held>>20)
		}
		return ended() > before && n.Meter.Held() <= meter.Limit
	})
}

// Browsers that do not read cannot fill the memory of a server, whether it has the messages or relays
// them.
func TestBrowsersThatDoNotRead(t *testing.T) {
	testtier.Long(t)
	testnet.Bubble(t, testBrowsersThatDoNotRead)
}

func testBrowsersThatDoNotRead(t *testing.T) {
	nodes := threeReaching(t)
	lead := leader(t, nodes)
	p := lead.mustPublisher("flights")
	for i := range uint64(3) {
		p.stored(i+1, 1, bodies(string(make([]byte, 4<<20))))
	}
	lead.browseUnread(lead)
	for _, n := range nodes {
		if n != lead {
			n.browseUnread(lead)
			break
		}
	}
}
