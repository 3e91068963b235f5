package peer

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

func TestOfferReachesTheSender(t *testing.T) {
	a, b := pair(t, nil)
	for _, offer := range []string{"what has arrived", ""} {
		b.snapshot = func(_ uint64, _ cluster.Envelope, _ *pb.Message, r io.Reader) error {
			if offer != "" {
				if err := r.(cluster.Offering).Offer([]byte(offer)); err != nil {
					return err
				}
			}
			_, err := io.Copy(io.Discard, r)
			return err
		}
		got := make(chan string, 1)
		done := send(a, 2, 5, func(w io.Writer) error {
			b, err := w.(cluster.Offered).Offered()
			got <- string(b)
			return err
		})
		if err := await(t, done, "outcome"); err != nil {
			t.Fatal(err)
		}
		if s := await(t, got, "offer"); s != offer {
			t.Errorf("the sender got %q, not %q", s, offer)
		}
	}
}

// TestRefusalInsteadOfAnOffer: the receiver refuses a snapshot, and the waiting sender learns why.
func TestRefusalInsteadOfAnOffer(t *testing.T) {
	a, b := pair(t, nil)
	b.snapshot = func(uint64, cluster.Envelope, *pb.Message, io.Reader) error { return errors.New("no room for it") }
	done := send(a, 2, 5, func(w io.Writer) error {
		_, err := w.(cluster.Offered).Offered()
		return err
	})
	remote := &RemoteError{}
	if err := await(t, done, "outcome"); !errors.As(err, &remote) || !strings.Contains(remote.Text, "no room for it") {
		t.Fatalf("sender got %v", err)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}
