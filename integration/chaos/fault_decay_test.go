package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/integration/harness"
)

const lostSlot = "watermark.0"

// decay changes bytes of old entries on a server, while it runs or while it is down. Then it also strikes the newest entry and
// the header of a segment. The server counts as lost until its replicas are whole again.
// A running server also loses one slot of a watermark, without which it can still start.
var decay = fault{name: "decay", kind: crash, notOld: true, do: func(u *turn) error {
	n := u.victim(0)
	if n == nil {
		return errNotNow
	}
	struck, err := 0, error(nil)
	if u.rng.IntN(2) == 0 {
		struck, err = bitrot.Strike(n.Data, u.rng, 200, false)
		err = errors.Join(err, os.RemoveAll(filepath.Join(n.Data, "sync", lostSlot)))
	} else {
		u.cycle(func(*harness.Node) {
			pick(u.rng, []func(){n.Stop, n.Kill})()
			if struck, err = bitrot.Strike(n.Data, u.rng, 200, true); err == nil {
				err = bitrot.StrikeEnds(n.Data, u.rng)
			}
		}, n)
	}
	if err != nil {
		u.violate(heals, "changing bytes on %s: %v", n.Name, err)
	}
	u.say("%d entries on %s", struck, n.Name)
	u.lasts(3 * time.Second)
	for _, part := range u.last.Load().Clusters {
		if err := u.await(func(ctx context.Context) error { return u.wholeOn(ctx, cmp.Or(part.PartOf, part.Name), n) }); err != nil {
			u.violate(heals, "%s stays damaged: %v", n.Name, err)
		}
	}
	for line := range strings.Lines(n.LogText()) {
		if strings.Contains(line, "a file was missing or damaged") && strings.Contains(line, "restored=true") && !strings.Contains(line, lostSlot) {
			u.violate(heals, "%s takes a whole file for a damaged one: %s", n.Name, line)
		}
	}
	if struck == 0 {
		return errNotNow
	}
	return nil
}}

// wholeOn verifies a cluster, and returns an error unless its replicas on a server are whole.
func (u *turn) wholeOn(ctx context.Context, cluster string, n *harness.Node) error {
	v, err := u.admin.VerifyCluster(ctx, cluster, nil)
	if err != nil {
		return err
	}
	for _, r := range v.Replicas {
		if r.Server == n.Name && (r.Unverified != "" || len(r.Problems) > 0) {
			return fmt.Errorf("%+v", r)
		}
	}
	return nil
}
