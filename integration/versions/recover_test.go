//go:build versions

package versions

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

const linkedRealm = `realm: tests
clusters:
  - name: east
    services: [{name: e1, server: s1}]
    stores: [{name: orders, endpoint: true}]
  - name: west
    services: [{name: w1, server: s3}]
    stores: [{name: copies, durables: [{name: audit, type: standard}]}]
links: [{name: up, from: orders, to: copies}]
`

// The destination runs release 0.4.0, and then this version at level 2. It gets no marked message before level 3, and its link never waits.
func TestRecoveryBesideLastRelease(t *testing.T) {
	mixes(t, "0.4.0")
	both(t)
	f := prepare(t, programOf("0.4.0"))
	f.StartAll()
	f.Apply(linkedRealm)
	run(t, programOf("0.4.0"), f, "realm", "upgrade", "--yes")
	restartAs(*newProgram, f.Nodes[:2]...)
	admin := f.Client().Admin()
	var crossed uint64
	recovers := func(id message.ID, stored int) {
		t.Helper()
		run(t, *newProgram, f, "pub", "orders", "new")
		f.AwaitPending("copies", harness.Standard, crossed+1)
		lost := []*client.LostMessage{{Store: "orders", ID: id, Links: []string{"copies"}, Message: &message.Message{}}}
		harness.Await(t, 30*time.Second, "the recovery", func(ctx context.Context) error {
			r := &client.Recovery{Store: "orders"}
			if err := admin.Recover(ctx, r, lost); err != nil {
				return err
			}
			if r.Stored != stored || r.NoRoom != 1-stored {
				return fmt.Errorf("recovered %+v", r.Recovered)
			}
			return nil
		})
		crossed += 1 + uint64(stored)
		f.AwaitPending("copies", harness.Standard, crossed)
	}
	recovers(98, 1) // nothing there discards
	f.Apply(strings.Replace(linkedRealm, "type: standard", "type: standard, message_limit: 100", 1))
	recovers(99, 0)
	restartAs(*newProgram, f.Nodes[2])
	recovers(99, 0)
	f.Apply(linkedRealm)
	harness.Await(t, 30*time.Second, "half an upgrade", func(ctx context.Context) error {
		if _, err := admin.RaiseLevel(ctx, ""); err != nil {
			return err
		}
		raised, err := admin.RaiseLevel(ctx, "east")
		if err == nil && raised.Level < 3 {
			err = fmt.Errorf("raised %+v", raised)
		}
		return err
	})
	recovers(99, 0) // west would refuse the mark
	run(t, *newProgram, f, "realm", "upgrade", "--yes")
	recovers(99, 1)
}
