//go:build integration

package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
)

// After the way back, release 0.4.0 would accept no password for such a hash.
func TestHashFromRabbitMQWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := startAtLevel0(t, testRealm)
		c := must(n.connectTo(n.ClientAddr()))
		defer c.Close(n.ctx())
		digest := must(passwords.ParseDigest("sha256", "wEaKRxjVH9voUOzEUVi06R6FLF3pa5OpYHL0Yng2eyUzO0sO"))
		user := client.UserHash{Name: "shop", Hash: digest.Wrap()}
		if err := c.Admin().ImportUser(n.ctx(), user); !strings.Contains(fmt.Sprint(err), "needs level 3") {
			t.Errorf("before the upgrade: %v", err)
		}
		if v := n.realm.View(); len(v.Users) > 0 || v.Level >= 3 {
			t.Errorf("the refusal has left %d users, and level %d", len(v.Users), v.Level)
		}
		must(c.Admin().RaiseLevels(n.ctx()))
		if err := c.Admin().ImportUser(n.ctx(), user); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}
