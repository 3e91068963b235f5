package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

// rangeServer is what one stream of a range finds.
type rangeServer struct {
	keys    string // each is a letter with the digit of its id
	breaks  int    // after so many keys; 0 is never
	resumes bool   // it has the moment of the previous stream
	lineage uint64
}

func (s rangeServer) serve(r *perdurepb.WatchKeysRequest, stream grpc.ServerStream) error {
	keys, opened := strings.Fields(s.keys), &perdurepb.KeysOpened{Lineage: s.lineage, HeartbeatMs: heartbeatMillis, TimeoutMs: timeoutMillis}
	switch {
	case !r.Ordered:
		slices.Reverse(keys)
	case r.DurableId != 0 && !s.resumes:
		return refuse(perdurepb.Reason_REASON_COMPACTED, "")
	default:
		opened.DurableId, keys = 7, slices.DeleteFunc(keys, func(key string) bool { return key[:1] < r.From })
	}
	err := stream.SendMsg(&perdurepb.WatchKeysResponse{Opened: opened})
	for i, key := range keys {
		if i > 0 && i == s.breaks {
			return refuse(perdurepb.Reason_REASON_NOT_LEADER, "s1")
		}
		v := &perdurepb.KeyedValue{Key: key[:1], Id: uint64(key[1] - '0'), Body: []byte(key)}
		err = errors.Join(err, stream.SendMsg(&perdurepb.WatchKeysResponse{Values: []*perdurepb.KeyedValue{v}}))
	}
	return errors.Join(err, stream.SendMsg(&perdurepb.WatchKeysResponse{Present: true}))
}

func TestRangeNeverMixesTwoMoments(t *testing.T) {
	first := rangeServer{keys: "a1 b2 c3 d4", breaks: 2}
	page := []client.ReadOption{client.FromKey("b"), client.MaxKeys(2)}
	const early = "A1 B1 C1 D1 E1 F1 G1 H1 I1 J1 K1 L1 M1 N1 O1 P1 "
	for name, c := range map[string]struct {
		servers []rangeServer // the last one serves all later streams
		opts    []client.ReadOption
		want    string
	}{
		"only yielded keys change":               {servers: []rangeServer{first, {keys: "a5 c3 d4", resumes: true}}, want: "a1 b2 c3 d4"},
		"only remaining keys change":             {servers: []rangeServer{first, {keys: "a1 b2 d5 e6"}}, want: "a1 b2 d5 e6"},
		"both change":                            {servers: []rangeServer{first, {keys: "a5 b2 c3 d6"}}, want: "a1 b2 outdated"},
		"all are deleted":                        {servers: []rangeServer{first, {}}, want: "a1 b2 outdated"},
		"the store is restored":                  {servers: []rangeServer{first, {keys: first.keys, lineage: 9}}, want: "a1 b2 outdated"},
		"a break while keys are seen":            {servers: []rangeServer{first, {}, {keys: "a1 b5 c6", breaks: 1}, {keys: "a1 b5 c6"}}, want: "a1 b2 outdated"},
		"only later keys of a long range change": {servers: []rangeServer{{keys: early + "a1 b2 c3", breaks: 18}, {keys: early + "a5 c6"}}, want: early + "a5 c6"},
		"buffered":                               {servers: []rangeServer{first, {keys: "a5 d6"}}, opts: []client.ReadOption{client.Buffered()}, want: "a5 d6"},
		"a page":                                 {servers: []rangeServer{{keys: first.keys, breaks: 1}, {keys: first.keys, resumes: true}}, opts: page, want: "b2 c3"},
		"a page of some bytes":                   {servers: []rangeServer{first, {keys: first.keys, resumes: true}}, opts: []client.ReadOption{client.MaxValueBytes(5)}, want: "a1 b2 c3"},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			streams := 0
			w.with(func() {
				w.script = &script{streamKind: streamKind{method: "WatchKeys"}, serve: func(stream grpc.ServerStream) error {
					var s rangeServer
					w.with(func() { s, streams = c.servers[min(streams, len(c.servers)-1)], streams+1 })
					var r perdurepb.WatchKeysRequest
					if err := stream.RecvMsg(&r); err != nil {
						return err
					}
					return s.serve(&r, stream)
				}}
			})
			conn := w.connect()
			defer func() { _ = conn.Close(t.Context()) }()
			m, err := conn.Map(t.Context(), "flights", "table")
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for e, err := range m.Range(ctx, "", c.opts...) {
				pass(2 * time.Minute) // the context bounds only the reading
				if errors.Is(err, client.ErrCompacted) {
					e.Value = []byte("outdated")
				} else if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				got = append(got, string(e.Value))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("%s: %v, want %s", name, got, c.want)
			}
		})
	}
}
