package client_test

import (
	"context"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
)

func keysOpened(server string) *perdurepb.KeysOpened {
	return &perdurepb.KeysOpened{Server: server, Durable: "table", Kind: perdurepb.Kind_KIND_MAP, Lineage: 1, HeartbeatMs: heartbeatMillis, TimeoutMs: timeoutMillis}
}

func (s *fakeServer) GetKeys(ctx context.Context, r *perdurepb.GetKeysRequest) (*perdurepb.GetKeysResponse, error) {
	answer := &perdurepb.GetKeysResponse{Opened: keysOpened(s.address)}
	for _, key := range r.Keys {
		answer.Values = append(answer.Values, &perdurepb.KeyedValue{Key: key})
	}
	return answer, s.leads(ctx)
}

// WatchKeys sends one change, whose key is the name of the server, and then heartbeats. Only the
// durable table has keys.
func (s *fakeServer) WatchKeys(r *perdurepb.WatchKeysRequest, stream perdurepb.Messages_WatchKeysServer) error {
	if r.Durable != "table" {
		return s.UnimplementedMessagesServer.WatchKeys(r, stream)
	}
	if err := s.leads(stream.Context()); err != nil {
		return err
	}
	change := &perdurepb.WatchKeysResponse{Values: []*perdurepb.KeyedValue{{Key: s.address, Id: r.AfterId + 1}}, NextId: r.AfterId + 1}
	for _, frame := range []*perdurepb.WatchKeysResponse{{Opened: keysOpened(s.address)}, change} {
		if err := stream.Send(frame); err != nil {
			return err
		}
	}
	defer s.beat(stream.Context(), func() error { return stream.Send(&perdurepb.WatchKeysResponse{}) })()
	<-stream.Context().Done()
	return nil
}

// Readers leave a leader that hangs when its heartbeats are missing, and not only after its timeout.
func TestReadersLeaveAHungLeader(t *testing.T) {
	for name, read := range map[string]func(t *testing.T, w *world, c *client.Client, hang func()) error{
		"watch": func(t *testing.T, _ *world, c *client.Client, hang func()) error {
			m, err := c.Map(t.Context(), "flights", "table")
			if err != nil {
				return err
			}
			for d, err := range m.Watch(t.Context()) {
				if err != nil || d.Key() == "s2" {
					return err
				}
				hang()
			}
			return nil
		},
		"get": func(t *testing.T, _ *world, c *client.Client, hang func()) error {
			m, err := c.Map(t.Context(), "flights", "table")
			if err == nil {
				hang()
				_, err = m.Get(t.Context(), "key")
			}
			return err
		},
		"browse": func(t *testing.T, w *world, c *client.Client, hang func()) error {
			w.with(func() { w.onBrowse = hang })
			for _, err := range c.Browse(t.Context(), "flights") {
				return err
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c := w.connect()
				defer closeAll(t, c)
				began := time.Now() // the time of the bubble passes only while all wait
				err := read(t, w, c, func() {
					w.freeze("s1")
					w.lead("s2")
				})
				if took := time.Since(began); err != nil || took == 0 || took > 3*heartbeatMillis*time.Millisecond {
					t.Errorf("it took %v: %v", took, err)
				}
			})
		})
	}
}
