package client_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// The cluster forgets the deletion of key a while the watcher still reads its first snapshot.
func TestWatchBeginsAgainInItsFirstSnapshot(t *testing.T) {
	frames := []*perdurepb.WatchKeysResponse{
		{Values: []*perdurepb.KeyedValue{{Key: "a", Id: 1}}, NextId: 1},
		{Values: []*perdurepb.KeyedValue{{Key: "b", Id: 2}}, NextId: 9, Present: true},
	}
	for want, options := range map[string][]client.WatchOption{"a b -a end@9": nil, "a new b end@9": {client.WithNewSnapshots()}} {
		inWorld(t, func(t *testing.T, w *world) {
			streams := 0
			w.with(func() {
				w.script = &script{streamKind: streamKind{method: "WatchKeys"}, serve: func(stream grpc.ServerStream) error {
					var frame *perdurepb.WatchKeysResponse
					w.with(func() { frame, streams = frames[min(streams, 1)], streams+1 })
					opened := &perdurepb.KeysOpened{Lineage: 5, LastId: 9, HeartbeatMs: heartbeatMillis, TimeoutMs: timeoutMillis}
					if err := errors.Join(stream.SendMsg(&perdurepb.WatchKeysResponse{Opened: opened}), stream.SendMsg(frame)); err != nil {
						return err
					}
					return refuse(perdurepb.Reason_REASON_COMPACTED, "")
				}}
			})
			conn := w.connect()
			defer func() { _ = conn.Close(t.Context()) }()
			m, err := conn.Map(t.Context(), "flights", "table")
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for d, err := range m.Watch(t.Context(), options...) {
				if err != nil {
					t.Fatal(err)
				}
				if d.NewSnapshot() {
					got = append(got, "new")
				}
				if d.EndOfSnapshot() {
					got = append(got, fmt.Sprintf("end@%d", uint64(d.Version().Revision)))
					break
				}
				got = append(got, map[bool]string{true: "-"}[d.Deleted()]+d.Key())
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%v, want %s", got, want)
			}
		})
	}
}
