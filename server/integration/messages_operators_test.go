//go:build integration

package integration

import (
	"fmt"
	"regexp"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// Each way to a durable with operators raises the level of its cluster.
func TestDurablesWithOperators(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDurablesWithOperators)
}

func testDurablesWithOperators(t *testing.T) {
	const matcher = `{"paid":{"is":true},"subject":{"like":"flights.LAS.*"}}`
	for name, document := range map[string]string{"made": testRealm, "vegas": replace(t, testRealm, `{"origin":"LAS"}`, matcher)} {
		n := start(t, document)
		s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Durable: name, Matcher: matcher, Kind: perdurepb.Kind_KIND_SHARED})
		var list []*message.Message
		for i := range 300 { // so many that the two wanted ones are read alone
			m := &message.Message{Body: fmt.Appendf(nil, "%0100d", i)}
			list = append(list, m.SetSubject(fmt.Sprintf("flights.%s.SFO", []string{"LAS", "JFK"}[min(i%100, 1)])).SetBool("paid", i > 0))
		}
		n.mustPublisher("flights").stored(1, 1, messagesOf(list...))
		d := s.frame()
		b, err := message.ParseBatch(d.GetBatch())
		if err != nil || fmt.Sprint(d.GetDelivery().GetIds()) != "[101 101 201 201]" {
			t.Fatalf("%s: delivery %v: %v", name, d.GetDelivery(), err)
		}
		if m, err := b.Message(1); err != nil || !m.Equal(list[200]) {
			t.Errorf("%s: message %v: %v", name, m, err)
		}
		if _, metrics := n.get("/metrics"); !regexp.MustCompile(`\nperdure_value_cache_bytes\S* \d{3}\n`).MatchString(metrics) {
			t.Errorf("%s: the server keeps more or less than the outline of the batch", name)
		}
		n.stop()
	}
}
