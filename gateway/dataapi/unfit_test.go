//go:build integration

package dataapi

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
)

func TestUnfitForOneCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := start(t, 3, nil)
		const side = "  - {name: side, services: [{name: side-1, server: s1}], stores: [{name: memos, endpoint: true}]}\n"
		nodes[0].Apply(strings.Replace(shop(3), "endpoints:", side+"endpoints:", 1))
		v := nodes[0].visit(nil)
		v.Do("PUT "+seats+"/keys/12A", `{"body":"Ada"}`)
		v.Do("GET "+seats+"/keys/12A?stale=1h", nil)
		time.Sleep(time.Second)
		nodes[1].Kill()
		nodes[2].Kill()
		time.Sleep(3 * time.Second)
		began := time.Now()
		v.Ask("POST "+orders+"/messages?timeout=1m", bodies("waits")).Refused(503, "NO_LEADER", "cut off from s2, s3")
		v.Ask("GET "+seats+"/keys/12A", nil).Refused(503, "NO_LEADER", "cut off from s2, s3")
		if waited := time.Since(began); waited > 5*time.Second { // of virtual time
			t.Errorf("the refusals have come after %v", waited)
		}
		v.Do("GET "+seats+"/keys/12A?stale=1h", nil).Has("body", `"Ada"`)
		v.Do("POST /v1/endpoints/memos/messages", bodies("served"))
		if r := v.Ask("GET /readyz", nil); r.Status != http.StatusOK {
			t.Errorf("/readyz: %d %s", r.Status, r.Text)
		}
		expectMetrics(t, nodes[:1], map[string]int{`server_unfit cause="network"`: 1})
	})
}
