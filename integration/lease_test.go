//go:build integration

package integration

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// TestLeasesAndKeysSurvive publishes under keys, and takes the messages under leases of an hour. Then leaders move,
// servers are killed and stopped, and new servers get a backup. After each event a new client finds all earlier
// keys and leases.
func TestLeasesAndKeysSurvive(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "sync"}))
	all := func(end func(*harness.Node)) func() {
		return func() {
			for _, n := range f.Nodes {
				end(n)
			}
			f.StartAll()
		}
	}
	var loans []loan
	for _, event := range []struct {
		name   string
		happen func()
	}{
		{"a move of the leader", func() {
			next := f.Other(f.Leader("main"))
			if _, err := admin.New(f.Client()).LeadCluster(within(t, time.Minute), "main", "main-"+next.Name[1:]); err != nil {
				t.Fatal(err)
			}
		}},
		{"the death of the leader", func() {
			dead := f.Leader("main")
			dead.Kill()
			checkLoans(t, f, "the death of the leader, without it", loans)
			dead.Start()
			dead.Ready()
		}},
		{"the death of all servers", all((*harness.Node).Kill)},
		{"a restart of all servers", all((*harness.Node).Stop)},
	} {
		loans = append(loans, lend(t, f, "before "+event.name))
		event.happen()
		checkLoans(t, f, event.name, loans)
	}

	dir := t.TempDir()
	if _, err := backup.Create(within(t, time.Minute), f.Client(), dir); err != nil {
		t.Fatal(err)
	}
	later := lend(t, f, "after the backup")
	checkLoans(t, f, "a backup", append(loans, later))
	for _, n := range f.Nodes {
		n.Kill()
	}
	restored := restore(t, dir)
	checkLoans(t, restored, "a restore", loans)

	// The backup lacks the last loan. Its key is free, and its receipt does not fit the message that now has its id.
	again := lend(t, restored, later.key)
	if err := settle(t, restored.Client(), client.Ack(later.receipt)); !errors.Is(err, client.ErrEpochChanged) {
		t.Errorf("a receipt from after the backup: %v, want EPOCH_CHANGED", err)
	}
	checkLoans(t, restored, "a receipt from after the backup", []loan{again})
	endLoans(t, restored, append(loans, again))
}

// loan is a message that was published under a key, and is under a lease. Its body is the key.
type loan struct {
	key     string
	receipt client.LeaseReceipt
}

func restore(t *testing.T, dir string) *harness.Fleet {
	t.Helper()
	f := harness.New(t, 3)
	f.StartAll()
	b, err := backup.Read(dir)
	if err == nil {
		_, err = b.Restore(within(t, time.Minute), f.Client())
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func publishOnce(t *testing.T, c *client.Client, key, body string) (client.Receipt, error) {
	ctx := within(t, time.Minute)
	p, err := c.Publisher(ctx, "main")
	if err != nil {
		return client.Receipt{}, err
	}
	receipts, err := p.PublishOnce(ctx, key, &message.Message{Body: []byte(body)})
	if err != nil {
		return client.Receipt{}, err
	}
	return receipts[0], p.Close(ctx)
}

func take(t *testing.T, c *client.Client, wait time.Duration) []client.Taken {
	t.Helper()
	list, err := c.Take(within(t, time.Minute+wait), "main", harness.Shared, client.TakeOptions{Max: 100, Wait: wait, Lease: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func settle(t *testing.T, c *client.Client, s client.Settlement) error {
	t.Helper()
	results, err := c.Settle(within(t, time.Minute), "main", harness.Shared, s)
	if err != nil {
		t.Fatal(err)
	}
	return results[0]
}

// lend publishes a new message, and takes it. No message under an earlier lease may come with it.
func lend(t *testing.T, f *harness.Fleet, key string) loan {
	t.Helper()
	c := f.Client()
	receipt, err := publishOnce(t, c, key, key)
	if err != nil {
		t.Fatal(err)
	}
	list := take(t, c, time.Minute)
	if len(list) != 1 || list[0].ID() != receipt.ID || string(list[0].Body()) != key {
		t.Fatalf("%q is stored as %v, and a take returns %s", key, receipt.ID, describe(list))
	}
	return loan{key, list[0].Receipt()}
}

func describe(list []client.Taken) (text []string) {
	for _, m := range list {
		text = append(text, fmt.Sprintf("%v %q after %d failed deliveries", m.ID(), m.Body(), m.FailedDeliveries()))
	}
	return text
}

func checkLoans(t *testing.T, f *harness.Fleet, after string, loans []loan) {
	t.Helper()
	c := f.Client()
	for _, l := range loans {
		if r, err := publishOnce(t, c, l.key, l.key); err != nil || !r.Duplicate || r.ID != l.receipt.ID {
			t.Fatalf("after %s, a repeat of %q gets %+v, %v; want a duplicate of %v", after, l.key, r, err, l.receipt.ID)
		}
		if _, err := publishOnce(t, c, l.key, "other content"); !errors.Is(err, client.ErrConflict) {
			t.Fatalf("after %s, other content under the key %q gets %v, want CONFLICT", after, l.key, err)
		}
		if err := settle(t, c, client.Extend(l.receipt, time.Hour)); err != nil { // only a running lease can be extended
			t.Fatalf("after %s, the lease of %q cannot be extended: %v", after, l.key, err)
		}
	}
	if list := take(t, c, 0); len(list) > 0 {
		t.Fatalf("after %s, a take returns %s", after, describe(list))
	}
}

// endLoans lets the oldest lease expire, which is the first failed delivery of its message. It acknowledges all messages.
func endLoans(t *testing.T, f *harness.Fleet, loans []loan) {
	t.Helper()
	c, oldest := f.Client(), loans[0].receipt
	_ = settle(t, c, client.Extend(oldest, client.MinLease)) // the take shows its effect; a repeat within the client may be refused
	list := take(t, c, time.Minute)
	if len(list) != 1 || list[0].ID() != oldest.ID || list[0].FailedDeliveries() != 1 {
		t.Fatalf("the lease of %v has ended, and a take returns %s", oldest.ID, describe(list))
	}
	if err := settle(t, c, client.Ack(oldest)); !errors.Is(err, client.ErrEpochChanged) {
		t.Errorf("a receipt from before the restore, after its lease: %v, want EPOCH_CHANGED", err)
	}
	loans[0].receipt = list[0].Receipt()
	for _, l := range loans {
		_ = settle(t, c, client.Ack(l.receipt)) // the same: the empty durable shows its effect
	}
	f.AwaitPending("main", harness.Shared, 0)
	f.AwaitIdentical("main")
}
