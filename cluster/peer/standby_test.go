package peer

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
)

func TestHollowAppendsKeepTheirPlaceAmongAppends(t *testing.T) {
	a, b := pair(t, nil)
	var sent []*pb.Message
	for i := range uint64(60) {
		e, m := entries(1, 11, 22, i, make([]byte, 100<<10))
		m.Type, m.Context = [...]pb.MessageType{pb.MsgApp, cluster.MsgHollow, cluster.MsgFetched}[i%3].Enum(), []byte{1, 1, 7, 0}
		if m.GetType() == cluster.MsgHollow {
			m.Entries = nil
		}
		if sent = append(sent, m); !a.Send(2, e, m) {
			t.Fatalf("message %d is refused", i)
		}
	}
	for i, want := range sent {
		if got := await(t, b.messages, "a message"); !proto.Equal(got.message, want) {
			t.Fatalf("message %d is of type %v, index %d", i, got.message.GetType(), got.message.GetIndex())
		}
	}
}
