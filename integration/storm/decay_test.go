//go:build integration

package storm

import (
	"context"
	"fmt"
	"time"

	"github.com/perdure/perdure/integration/bitrot"
)

// decay changes bytes of old entries on a server, while it runs or while it is down. It takes effect if it has changed any,
// and all replicas are whole again.
func decay(u *turn) bool {
	c := u.look(pick(u.rng, clusters))
	if c == nil {
		return false
	}
	server, struck := pick(u.rng, c.Services).Server, 0
	strike := func(headers bool) {
		var err error
		if struck, err = bitrot.Strike(u.node(server).rig.Config.Data, u.rng, 1+u.rng.IntN(30), headers); err != nil {
			u.failf("%v", err)
		}
		u.say("%d entries on %s", struck, server)
	}
	if u.rng.IntN(2) == 0 {
		strike(false)
	} else {
		u.down([]string{server}, u.rng.IntN(2) == 0, func() { strike(true) })
	}
	u.sleep(u.upTo(5 * time.Second))
	return u.heals() != nil && u.await("all replicas are whole", func(ctx context.Context) error {
		for _, name := range clusters {
			if v, err := u.admin.VerifyCluster(ctx, name, nil); err != nil || !v.Whole {
				return fmt.Errorf("cluster %s: %+v, %w", name, v, err)
			}
		}
		return nil
	}) && struck > 0
}
