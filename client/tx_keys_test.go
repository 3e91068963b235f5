//go:build integration

package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

const txKeysRealm = `realm: shop
clusters:
  - name: main
    durability: async
    suspend_grace: 50ms
    services: [{name: m1, server: s1}]
    stores:
      - {name: orders, durables: [{name: work, type: shared}]}
      - {name: seats, durables: [{name: table, type: map}]}
      - {name: quotes, durables: [{name: table, type: map, key: symbol}]}
      - {name: small, message_limit: 2, durables: [{name: table, type: map}]}
      - {name: rooms}
  - name: other
    durability: async
    services: [{name: o1, server: s1}]
    stores: [{name: far, durables: [{name: table, type: map}]}]
endpoints:
  - {name: orders, store: orders, default_durable: work}
  - {name: seats, store: seats}
  - {name: chairs, store: seats}
  - {name: quotes, store: quotes}
  - {name: small, store: small}
  - {name: rooms, store: rooms, templates: [ftl.map.template]}
  - {name: far, store: far}
`

// txRig is a client of txKeysRealm.
type txRig struct {
	*perduretest.Cluster
	t   *testing.T
	ctx context.Context
	c   *client.Client
}

func startTxRig(t *testing.T, servers int, definition string) *txRig {
	r := &txRig{Cluster: startServers(t, servers, perduretest.Realm(definition)), t: t, ctx: txContext(t)}
	r.c = r.Connect(t)
	return r
}

func (r *txRig) open(c *client.Client, endpoint string) *client.Map {
	r.t.Helper()
	return must[*client.Map](r.t)(c.Map(r.ctx, endpoint, "table"))
}

// commit commits a transaction that must end with the given error, or succeed if that is nil.
func (r *txRig) commit(tx *client.Tx, want error) []client.Receipt {
	r.t.Helper()
	receipts, err := tx.Commit(r.ctx)
	if !errors.Is(err, want) || errors.Is(err, client.ErrOutcomeUnknown) {
		r.t.Fatalf("Commit: %v, want %v", err, want)
	}
	return receipts
}

// has checks the whole content of a map.
func (r *txRig) has(m *client.Map, want string) {
	r.t.Helper()
	var all []string
	for e, err := range m.Range(r.ctx, "") {
		if err != nil {
			r.t.Fatal(err)
		}
		all = append(all, e.Key+"="+string(e.Value))
	}
	if got := strings.Join(all, " "); got != want {
		r.t.Fatalf("the map has %q, want %q", got, want)
	}
}

func TestTransactionWithKeys(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionWithKeys)
}

func testTransactionWithKeys(t *testing.T) {
	r := startTxRig(t, 1, txKeysRealm)
	c, ctx, one, two := r.c, r.ctx, []byte("1"), []byte("2")
	seats, chairs, quotes := r.open(c, "seats"), r.open(c, "chairs"), r.open(c, "quotes")

	// A message without a key goes to the store of a map, too.
	receipts := r.commit(c.Tx().ExpectRevision(seats, "a", 0).Put(seats, "a", one).Publish("orders", body("x")).
		Publish("seats", body("no key")).Put(quotes, "gold", one).Put(seats, "b", one), nil)
	a, b := must[client.Entry](t)(seats.Get(ctx, "a")), must[client.Entry](t)(seats.Get(ctx, "b"))
	if len(receipts) != 5 || receipts[0].ID != a.Revision || receipts[2].ID != a.Revision+1 || receipts[4].ID != b.Revision || receipts[3].Store != "quotes" {
		t.Fatalf("receipts %+v, revisions %v and %v", receipts, a.Revision, b.Revision)
	}
	r.has(quotes, "gold=1")

	// A refusal leaves keys, stores and deliveries as they are.
	d := must[client.Delivery](t)(must[*client.Subscription](t)(c.Subscribe(ctx, "orders")).Receive(ctx))
	change := func() *client.Tx {
		return c.Tx().Ack(d).Put(seats, "a", two).Delete(quotes, "gold", "none").Publish("orders", body("y"))
	}
	lock := must[*client.Lock](t)(c.Lock(ctx, "seats", "lock"))
	outdated := lock.Fence()
	outdated.Token++
	r.commit(change().ExpectRevision(seats, "b", a.Revision), client.ErrConflict)
	r.commit(change().ExpectVersion(seats, "b", a.Version()), client.ErrConflict)
	r.commit(change().Delete(seats.Fenced(outdated), "b"), client.ErrFenced)
	for _, invalid := range []*client.Tx{
		change().Put(r.open(c, "far"), "a", one),
		change().Delete(r.open(c, "far"), "a"),
		change().ExpectRevision(r.open(c, "far"), "a", 0),
		change().Put(r.open(r.Connect(t), "seats"), "b", one),
		change().Put(nil, "b", one),
		change().Put(seats, "", one),
		change().Put(quotes, strings.Repeat("k", 257), one),
		change().Delete(seats, "\xff"),
		change().ExpectVersion(seats, "b", client.Version{Revision: b.Revision}),
		change().Delete(seats, "b").Put(chairs, "b", two),
	} {
		r.commit(invalid, client.ErrInvalidArgument)
	}
	r.has(seats, "a=1 b=1")
	r.has(quotes, "gold=1")
	done := change().ExpectVersion(seats.Fenced(lock.Fence()), "a", a.Version()).ExpectLast("orders", receipts[1].ID)
	r.commit(done, nil)
	r.commit(change(), client.ErrConflict) // the delivery is acknowledged
	r.has(seats, "a=2 b=1")
	r.has(quotes, "")

	// The last call for a key counts, also through two endpoints of one store.
	r.commit(c.Tx().Put(seats, "a", one).Put(chairs, "a", two).Put(seats, "a", []byte("3")).Put(seats, "b", two).Delete(seats, "b"), nil)
	r.has(seats, "a=3")
	keys := []string{"a"}
	tx := c.Tx().Delete(seats, keys...).Delete(seats)
	keys[0] = "the caller may reuse its slice"
	r.commit(tx, nil)
	r.has(seats, "")

	// Values share batches, of which a transaction may have 4,096.
	tx = c.Tx()
	for i := range 2100 {
		tx.Put(seats, strconv.Itoa(i), nil).Put(quotes, "gold", fmt.Append(nil, i))
	}
	r.commit(tx, nil)
	r.has(quotes, "gold=2099")
}

func TestTransactionWithKeysInAFullStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionWithKeysInAFullStore)
}

func testTransactionWithKeysInAFullStore(t *testing.T) {
	r := startTxRig(t, 1, txKeysRealm)
	m := r.open(r.c, "small")
	r.commit(r.c.Tx().Put(m, "a", nil).Put(m, "b", nil), nil)
	hasty := r.Connect(t, client.WithRetry(client.RetryNever))
	r.commit(hasty.Tx().Publish("orders", body("x")).Put(r.open(hasty, "small"), "c", nil), client.ErrStoreFull)
	r.commit(r.c.Tx().ExpectLast("orders", 0).Delete(m, "a").Put(m, "c", nil), nil) // it uses the room that it frees
	r.has(m, "b= c=")
}

func TestTransactionWithKeysNeedsPermission(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionWithKeysNeedsPermission)
}

func testTransactionWithKeysNeedsPermission(t *testing.T) {
	r := startTxRig(t, 1, txKeysRealm)
	const password = "correct horse battery"
	must[bool](t)(admin.New(r.c).AddUser(r.ctx, "clerk", password))
	c := r.Connect(t, client.WithCredentials(client.Password("clerk", password)))
	must[*client.Plan](t)(c.Admin().ApplyRealm(r.ctx, []byte(txKeysRealm+`security:
  users:
    - {name: clerk, allow: [{may: [publish], endpoints: [quotes]}, {may: [subscribe], endpoints: [seats, quotes]}, {may: [write-realm]}]}
`), "realm"))
	seats, quotes := r.open(c, "seats"), r.open(c, "quotes")
	permitted := func() *client.Tx { return c.Tx().Put(quotes, "gold", nil) }
	for _, tx := range []*client.Tx{
		permitted().Put(seats, "a", nil), permitted().Delete(seats, "a"), permitted().ExpectRevision(seats, "a", 0), c.Tx().Delete(seats, "a"),
	} {
		r.commit(tx, client.ErrPermissionDenied)
	}
	r.has(quotes, "")
	r.commit(permitted(), nil)
}

// A transaction creates a map again that a load has removed, as the methods of Map do. A deleted map stays deleted.
func TestTransactionWithKeysAfterALoad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionWithKeysAfterALoad)
}

func testTransactionWithKeysAfterALoad(t *testing.T) {
	r := startTxRig(t, 1, txKeysRealm)
	operator, seats := admin.New(r.c), r.open(r.c, "seats")
	r.commit(r.c.Tx().Put(seats, "a", []byte("saved")), nil)
	var file bytes.Buffer
	if _, err := operator.SaveCluster(r.ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return &file, nil }}); err != nil {
		t.Fatal(err)
	}
	rooms := r.open(r.c, "rooms")
	r.commit(r.c.Tx().Put(rooms, "1", []byte("lost")), nil)
	old := must[client.Entry](t)(seats.Get(r.ctx, "a")).Version()

	must[*admin.Suspension](t)(operator.SuspendCluster(r.ctx, "main"))
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file.Bytes())), nil }
	if _, err := operator.LoadCluster(r.ctx, "main", admin.LoadRequest{Open: open, Replace: true}); err != nil {
		t.Fatal(err)
	}
	if err := operator.ResumeCluster(r.ctx, "main"); err != nil {
		t.Fatal(err)
	}

	// The load has also ended the sessions of the endpoints above, so their next outcome may be unknown.
	chairs := r.open(r.c, "chairs")
	r.commit(r.c.Tx().Put(chairs, "b", nil).ExpectVersion(seats, "a", old), client.ErrConflict)
	r.commit(r.c.Tx().Put(chairs, "c", nil).Put(rooms, "2", nil), nil)
	r.has(seats, "a=saved c=")
	r.has(rooms, "2=")

	if err := operator.DeleteDurable(r.ctx, "rooms", "table"); err != nil {
		t.Fatal(err)
	}
	r.commit(r.c.Tx().Put(chairs, "d", nil).Put(rooms, "3", nil), client.ErrNoSuchDurable)
	r.has(seats, "a=saved c=")
}

// Programs count in a map and publish each number, while the leader moves. No number is lost or repeated.
func TestTransactionsWithKeysWhileTheLeaderMoves(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTransactionsWithKeysWhileTheLeaderMoves)
}

func testTransactionsWithKeysWhileTheLeaderMoves(t *testing.T) {
	r := startTxRig(t, 3, strings.Replace(txKeysRealm, "{name: m1, server: s1}", "{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}", 1))
	const programs, each = 3, 20
	m := r.open(r.c, "seats")
	counted := make(chan struct{}, each/2) // the programs continue during a move, but not to their end
	count := func() error {
		e, err := m.Get(r.ctx, "count")
		if err != nil {
			return err
		}
		n, _ := strconv.Atoi(string(e.Value)) // 0 at first
		next := []byte(strconv.Itoa(n + 1))
		_, err = r.c.Tx().ExpectVersion(m, "count", e.Version()).Put(m, "count", next).Publish("orders", &message.Message{Body: next}).Commit(r.ctx)
		return err
	}
	var all sync.WaitGroup
	for range programs {
		all.Go(func() {
			for n := 0; n < each; {
				if err := count(); err == nil {
					n++
					counted <- struct{}{}
				} else if !errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrOutcomeUnknown) {
					t.Error(err)
					return
				}
			}
		})
	}
	go func() { all.Wait(); close(counted) }()
	n := 0
	for range counted {
		if n++; n == each || n == 2*each {
			// A refused move does no harm: the next one may succeed.
			if _, err := admin.New(r.c).LeadCluster(r.ctx, "main", map[string]string{"s1": "m2", "s2": "m3", "s3": "m1"}[r.Leader()]); err != nil {
				t.Log(err)
			}
		}
	}
	n = 0
	for stored, err := range r.c.Browse(r.ctx, "orders") {
		if n++; err != nil || string(stored.Body()) != strconv.Itoa(n) {
			t.Fatalf("message %d is %q: %v", n, stored.Body(), err)
		}
	}
	if r.has(m, fmt.Sprint("count=", n)); n < programs*each {
		t.Errorf("only %d messages", n)
	}
}
