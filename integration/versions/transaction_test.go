//go:build versions

package versions

import (
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// Servers of release 0.2.0 put, test and delete keys in a transaction. They know no lineage, so they
// must never accept a condition on a version.
func TestTransactionWithKeysOnPreviousRelease(t *testing.T) {
	both(t)
	f := prepare(t, programOf("0.2.0"))
	f.StartAll()
	f.Apply(`realm: tests
clusters:
  - name: main
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: orders, durables: [{name: work, type: shared}]}
      - {name: seats, durables: [{name: table, type: map}]}
endpoints:
  - {name: orders, store: orders}
  - {name: seats, store: seats}
`)
	c, ctx := f.Client(), within(t, time.Minute)
	m, err := c.Map(ctx, "seats", "table")
	if err != nil {
		t.Fatal(err)
	}
	commit := func(tx *client.Tx, want error) []client.Receipt {
		t.Helper()
		receipts, err := tx.Commit(ctx)
		if !errors.Is(err, want) {
			t.Fatalf("%v, want %v", err, want)
		}
		return receipts
	}
	a := commit(c.Tx().ExpectRevision(m, "a", 0).Put(m, "a", nil).Publish("orders", &message.Message{}), nil)[0].ID
	e, err := m.Get(ctx, "a")
	if err != nil || e.Revision != a {
		t.Fatalf("%+v, want revision %v: %v", e, a, err)
	}
	commit(c.Tx().ExpectRevision(m, "a", 0).Put(m, "refused", nil), client.ErrConflict)
	commit(c.Tx().ExpectVersion(m, "a", e.Version()).Put(m, "refused", nil), client.ErrInvalidArgument)
	commit(c.Tx().ExpectVersion(m, "a", client.Version{Lineage: 1, Revision: a}).Put(m, "refused", nil), client.ErrConflict)
	commit(c.Tx().ExpectRevision(m, "a", a).Delete(m, "a").Put(m, "b", nil), nil)
	if all, err := m.GetMany(ctx, []string{"a", "b", "refused"}); err != nil || all[0].Exists() || !all[1].Exists() || all[2].Exists() {
		t.Errorf("%+v, %v", all, err)
	}
}
