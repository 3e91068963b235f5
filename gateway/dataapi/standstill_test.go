package dataapi

import (
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
)

// standStill suspends the cluster for a minute.
func (n *node) standStill() {
	admin := n.Connect().Admin()
	must(admin.SuspendCluster(n.T.Context(), "main"))
	time.Sleep(time.Minute)
	if err := admin.ResumeCluster(n.T.Context(), "main"); err != nil {
		n.T.Fatal(err)
	}
}

func TestReceiveTellsTheRestOfALife(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReceiveTellsTheRestOfALife)
}

func testReceiveTellsTheRestOfALife(t *testing.T) {
	n, v := ownShop(t)
	v.Do("PUT "+work, `{"kind": "shared", "rules": {"message_ttl": "20s"}}`)
	v.Do("POST "+orders+"/messages", `{"messages": [{"ttl": "50s"}, {}]}`)
	time.Sleep(10 * time.Second)
	n.standStill()
	got := messagesOf(v.Do("POST "+work+"/receive", `{"max": 2}`))
	if len(got) != 2 || got[0].TTLLeftMS < 38_000 || got[0].TTLLeftMS > 41_000 || got[1].TTLLeftMS != 0 {
		t.Errorf("got %+v; want 40 s left for the first message, and no rest for the second", got)
	}
}
