//go:build versions

package versions

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// TestForkBesidePreviousRelease takes the data from the majority of a cluster in memory. Beside a server of
// release 0.2.0 it returns as that release does. After the upgrade its ids jump, and the commands of 0.2.0
// still work.
func TestForkBesidePreviousRelease(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Tolerate("may have forgotten")
	f.Nodes[2].Program = programOf("0.2.0")
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Durability: "memory"}))
	formAgain := func(epoch uint64, body string) message.ID {
		f.AwaitIdentical("main")
		for _, n := range f.Nodes[1:] {
			n.Kill()
		}
		for _, n := range f.Nodes[1:] {
			n.Start()
		}
		harness.Await(t, time.Minute, "the next epoch", func(context.Context) error {
			if c := f.Cluster("main"); c.Epoch != epoch {
				return fmt.Errorf("the cluster is in epoch %d", c.Epoch)
			}
			return nil
		})
		run(t, programOf("0.2.0"), f, "pub", "main", body)
		f.AwaitPending("main", harness.Standard, epoch+1)
		return message.ID(f.Cluster("main").Stores[0].LastID)
	}
	run(t, programOf("0.2.0"), f, "pub", "main", "one")
	if id := formAgain(1, "two"); id != 2 || f.Cluster("main").Level != 0 {
		t.Errorf("beside release 0.2.0 the next id is %v, and the level %d", id, f.Cluster("main").Level)
	}
	f.Nodes[2].Program = *newProgram
	if id := formAgain(2, "three"); id != message.MakeID(16, 1) {
		t.Errorf("after the upgrade the next id is %v", id)
	}
	if got := run(t, programOf("0.2.0"), f, "sub", "main", "--ack", "--count", "3"); !strings.Contains(got, "two") || !strings.Contains(got, "16:1") {
		t.Errorf("a subscriber of release 0.2.0 gets\n%s", got)
	}
}
