//go:build integration

package dataapi

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// standStill suspends the cluster for a minute.
func (n *node) standStill() {
	admin := admin.New(n.Connect())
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

func TestReadersGetTheRealEndOfADelay(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadersGetTheRealEndOfADelay)
}

func testReadersGetTheRealEndOfADelay(t *testing.T) {
	n, _ := single(t)
	c, began := n.Connect(), time.Now()
	messages := []*message.Message{{DeliverAfter: 30 * time.Second}, {DeliverAt: began.Add(time.Hour)}, {DeliverAfter: time.Hour}}
	must(c.Tx().Publish("orders", messages...).Commit(t.Context()))
	n.standStill()

	ends := map[string][]time.Time{"browse": nil, "export": nil}
	for m, err := range c.Browse(t.Context(), "orders") {
		ends["browse"] = append(ends["browse"], must(must(m, err).Message()).DeliverAt.Add(m.Postponed()))
	}
	var state bytes.Buffer
	must(admin.New(c).SaveCluster(t.Context(), "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { return &state, nil }}))
	delays := must(store.ReadSavedDelays(bytes.NewReader(state.Bytes())))
	if err := statefile.Export(&state, statefile.Selection{}, func(m *statefile.Message) error {
		ends["export"] = append(ends["export"], m.DeliverAt.Add(delays.Postponed(m)))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for reader, got := range ends {
		for i, want := range []time.Duration{90 * time.Second, time.Hour, 61 * time.Minute} {
			if len(got) != len(messages) || (got[i].Sub(began)-want).Abs() > 2*time.Second {
				t.Errorf("%s has the times %v; want message %d at %v", reader, got, i, began.Add(want))
			}
		}
	}
}
