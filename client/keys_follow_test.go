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
			if got := watched(t, w, "end@9", options); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

// The map with key a is deleted while the watcher has no connection. A new map of that name gets key b.
func TestWatchNoticesANewMap(t *testing.T) {
	for want, options := range map[string][]client.WatchOption{
		"a end@2 b -a": nil, "a end@2 new b end@9": {client.WithNewSnapshots()},
		"a new b end@9": {client.AfterRevision(1), client.WithNewSnapshots()},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			streams := uint64(0)
			w.with(func() {
				w.script = &script{streamKind: streamKind{method: "WatchKeys"}, serve: func(stream grpc.ServerStream) error {
					var request perdurepb.WatchKeysRequest
					if err := stream.RecvMsg(&request); err != nil {
						return err
					}
					opened := &perdurepb.KeysOpened{Lineage: 5, LastId: 9, HeartbeatMs: heartbeatMillis, TimeoutMs: timeoutMillis}
					w.with(func() { streams++; opened.DurableId = min(streams, 2) })
					frame := &perdurepb.WatchKeysResponse{Values: []*perdurepb.KeyedValue{{Key: "b", Id: 9}}, NextId: 9, Present: request.GetAfterId() == 0}
					if opened.DurableId == 1 {
						frame.Values, frame.NextId = []*perdurepb.KeyedValue{{Key: "a", Id: 2}}, 2
					}
					if err := errors.Join(stream.SendMsg(&perdurepb.WatchKeysResponse{Opened: opened}), stream.SendMsg(frame)); err != nil {
						return err
					}
					return refuse(perdurepb.Reason_REASON_NOT_LEADER, "")
				}}
			})
			if got := watched(t, w, want[strings.LastIndex(want, " ")+1:], options); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

// watched returns what a watcher gets, up to the event last, and at most eight events.
func watched(t *testing.T, w *world, last string, options []client.WatchOption) string {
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
		event := map[bool]string{true: "-"}[d.Deleted()] + d.Key()
		if d.EndOfSnapshot() {
			event = fmt.Sprintf("end@%d", uint64(d.Version().Revision))
		}
		if got = append(got, event); event == last || len(got) >= 8 {
			break
		}
	}
	return strings.Join(got, " ")
}
