//go:build integration

package client_test

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// await waits until the durable of s has a state.
func (s *timedStore) await(right func(*client.DurableInfo) bool) {
	s.Helper()
	for {
		d, err := s.c.Admin().Durable(s.ctx, "default", "timed")
		if s.ok(err); right(d) {
			return
		}
	}
}

// queue publishes messages in one batch, and takes one more before them: then they are in the queue.
func (s *timedStore) queue(ms ...*message.Message) {
	s.Helper()
	_, err := s.p.PublishBatch(s.ctx, append([]*message.Message{{}}, ms...))
	s.ok(err)
	s.next()
}

// The program does not get a message that has expired in its queue.
func TestExpiredMessagesStayInTheQueue(t *testing.T) {
	for name, rule := range map[string]string{"TTL": "", "message_ttl": ", message_ttl: 2s"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				servers := startServers(t, 1)
				r, err := admin.New(servers.Connect(t)).GetRealm(t.Context(), 0)
				if err != nil {
					t.Fatal(err)
				}
				text := strings.Replace(string(r.Document), "name: shared, type: shared", "name: shared, type: shared"+rule, 1)
				servers.Apply(text)
				s := newTimedStore(t, servers)
				brief := &message.Message{Body: []byte("brief")}
				if rule == "" {
					brief.TTL = 2 * time.Second
				}
				s.queue(brief, brief)
				pass(2 * time.Second)
				s.await(func(d *client.DurableInfo) bool { return d.Dropped.Expired == 2 })
				_, err = s.p.Publish(s.ctx, &message.Message{Body: []byte("new")})
				s.ok(err)
				if id, m := s.next(); string(m.Body) != "new" {
					t.Errorf("the program gets message %v, %q", id, m.Body)
				}
			})
		})
	}
}

// Nothing expires in a suspension, although the client thinks so. The message comes again, and has not failed.
func TestSuspensionLosesNoQueuedMessage(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSuspensionLosesNoQueuedMessage)
}

func testSuspensionLosesNoQueuedMessage(t *testing.T) {
	s := newTimedStore(t, startServers(t, 1))
	const ttl = 3 * time.Second
	a := admin.New(s.c)
	d, err := a.Durable(s.ctx, "default", "timed")
	s.ok(err)
	s.queue(&message.Message{Body: []byte("brief"), TTL: ttl})
	_, err = a.SuspendCluster(s.ctx, d.Cluster)
	s.ok(err)
	pass(ttl)
	s.ok(a.ResumeCluster(s.ctx, d.Cluster))
	got, err := s.sub.Receive(s.ctx)
	if s.ok(err); string(got.Body()) != "brief" || got.FailedDeliveries() != 0 {
		t.Errorf("the program gets %q, with %d failed deliveries", got.Body(), got.FailedDeliveries())
	}
}
