//go:build integration

package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

const roomRealm = `realm: shop
clusters:
  - name: main
    durability: sync
    services: [{name: main-1, server: s1}]
    stores:
      - {name: jobs, message_limit: 2, durables: [{name: d, type: standard}]}
      - {name: mails, durables: [{name: d, type: standard, dead_letter: failed}]}
      - {name: failed, message_limit: 2, retention: {time: 720h}}
      - {name: views, durability: async}
endpoints:
  - {name: jobs, store: jobs, default_durable: d}
  - {name: mails, store: mails, default_durable: d}
`

// room is a client of roomRealm.
type room struct {
	t   *testing.T
	ctx context.Context
	c   *client.Client
}

func startRoom(t *testing.T) room {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return room{t, ctx, connectDefined(t, roomRealm)}
}

func (r room) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// deliveries publishes n messages, and receives them.
func (r room) deliveries(endpoint string, n int) (list []client.Delivery) {
	r.t.Helper()
	p, err := r.c.Publisher(r.ctx, endpoint)
	r.check(err)
	s, err := r.c.Subscribe(r.ctx, endpoint)
	r.check(err)
	for range n {
		_, err := p.Publish(r.ctx, text("step 1"))
		r.check(err)
		d, err := s.Receive(r.ctx)
		r.check(err)
		list = append(list, d)
	}
	return list
}

// await returns the first status for which ok is true.
func (r room) await(ok func(*client.Status) bool) *client.Status {
	r.t.Helper()
	for {
		s, err := r.c.Admin().Status(r.ctx)
		if r.check(err); ok(s) {
			return s
		}
	}
}

// wantLevels compares the levels of the realm group, and of both parts of the cluster.
func (r room) wantLevels(want ...uint32) {
	r.t.Helper()
	s := r.await(func(*client.Status) bool { return true })
	if got := []uint32{s.Level, s.Clusters[0].Level, s.Clusters[1].Level}; !slices.Equal(got, want) {
		r.t.Errorf("the levels are %v, want %v", got, want)
	}
}

func TestTransactionFreesRoomInFullStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionFreesRoomInFullStore)
}

func testTransactionFreesRoomInFullStore(t *testing.T) {
	r := startRoom(t)
	held := r.deliveries("jobs", 2)
	for _, d := range held {
		_, err := r.c.Tx().Publish("jobs", text("step 2")).Ack(d).Commit(r.ctx)
		r.check(err)
	}
}

func TestFullStoreKeepsDeadLetters(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testFullStoreKeepsDeadLetters)
}

func testFullStoreKeepsDeadLetters(t *testing.T) {
	r := startRoom(t)
	held := r.deliveries("mails", 3)
	for _, d := range held {
		r.check(d.Reject("no such address"))
	}
	var stay, letters uint64
	r.await(func(s *client.Status) bool {
		var why string
		for _, st := range s.Clusters[0].Stores {
			switch st.Name {
			case "mails":
				stay, why = st.Durables[0].Pending, st.Durables[0].FailedWhy
			case "failed":
				letters = st.Messages
			}
		}
		return stay == 0 || stay == 1 && why != ""
	})
	if stay != 1 || letters != 2 {
		t.Errorf("%d messages stay, and there are %d letters; want 1 and 2", stay, letters)
	}
}

func TestRaiseLevels(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRaiseLevels)
}

func testRaiseLevels(t *testing.T) {
	r := startRoom(t)
	if _, err := admin.New(r.c).RaiseLevel(r.ctx, "other"); !errors.Is(err, client.ErrNoSuchCluster) {
		t.Errorf("another cluster: %v", err)
	}
	for range 2 {
		got, err := admin.New(r.c).RaiseLevels(r.ctx)
		r.check(err)
		if want := []admin.Raised{{Before: 5, Level: 5}, {Cluster: "main", Before: 5, Level: 5}}; !slices.Equal(got, want) {
			t.Errorf("raised %v, want %v", got, want)
		}
		r.wantLevels(5, 5, 5)
	}
}
