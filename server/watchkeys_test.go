package server

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// heldWatch is a watcher's stream. The server stands still in each Send until the test asks for the
// next frame.
type heldWatch struct {
	grpc.ServerStream
	ctx    context.Context
	frames chan *perdurepb.WatchKeysResponse
	ended  chan error
}

func (w *heldWatch) Context() context.Context { return w.ctx }

func (w *heldWatch) Send(r *perdurepb.WatchKeysResponse) error {
	for _, frame := range []*perdurepb.WatchKeysResponse{r, nil} {
		select {
		case w.frames <- frame:
		case <-w.ctx.Done():
			return w.ctx.Err()
		}
	}
	return nil
}

func (w *heldWatch) next() (r *perdurepb.WatchKeysResponse, err error) {
	for r == nil && err == nil {
		select {
		case r = <-w.frames:
		case err = <-w.ended:
		}
	}
	return r, err
}

// The keys change while the server reads them, and then the durable is created again.
func TestWatchWhileKeysChange(t *testing.T) {
	t.Parallel()
	n := start(t, replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, template: ftl.map.template}\n"), "    stores:\n", "    stores:\n      - name: seats\n"))
	create := func() {
		if _, err := n.messages.GetKeys(n.ctx(), &perdurepb.GetKeysRequest{Endpoint: "seats", Durable: "table", Kind: perdurepb.Kind_KIND_MAP}); err != nil {
			t.Fatal(err)
		}
	}
	create()
	p, keys := n.mustPublisher("seats"), make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	putKeys(t, p, 1, keys...)
	w := &heldWatch{ctx: n.ctx(), frames: make(chan *perdurepb.WatchKeysResponse), ended: make(chan error, 1)}
	go func() {
		w.ended <- n.WatchKeys(&perdurepb.WatchKeysRequest{Endpoint: "seats", Durable: "table"}, w)
	}()
	r, err := w.next() // opened
	for i, last := range []func() bool{func() bool { return r.GetPresent() }, func() bool { return r.GetComplete() }} {
		putKeys(t, p, uint64(2+i), keys...)
		got := 0
		for r = nil; err == nil && !last(); got += len(r.GetValues()) {
			r, err = w.next()
		}
		if got != len(keys) {
			t.Fatalf("round %d ends after %d of %d keys: %v", i, got, len(keys), err)
		}
	}
	if _, err := n.admin.DeleteDurable(n.ctx(), &perdurepb.DeleteDurableRequest{Store: "seats", Durable: "table"}); err != nil {
		t.Fatal(err)
	}
	create()
	for err == nil {
		_, err = w.next()
	}
	wantReason(t, err, perdurepb.Reason_REASON_DURABLE_DELETED)
}
