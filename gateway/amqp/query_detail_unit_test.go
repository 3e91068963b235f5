package amqp

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/server/metrics"
)

func TestAQueueIsStuckAsInItsAlert(t *testing.T) {
	q := queueStats{Queue: new(topology.Queue), consumers: 1, backlog: metrics.Backlog{Unacked: 1, OldestAge: health.StuckAfter}}
	equal(t, "at the limit", q.notice(""), "")
	q.backlog.OldestAge++
	equal(t, "beyond it", q.notice(""), amqpview.Stuck)
	q.backlog.Paused = true
	equal(t, "paused", q.notice(""), amqpview.Paused)
	limit := regexp.MustCompile(`(?s)alert: PerdureQueueStuck\b.*?oldest_seconds.*?> (\d+)`).FindSubmatch(must(os.ReadFile("../../deploy/prometheus/alerts.yaml")))
	if limit == nil {
		t.Fatal("the alert has no limit on the age")
	}
	equal(t, "the limit of the alert", string(limit[1]), fmt.Sprint(health.StuckAfter.Seconds()))
}

func TestASuspensionExplainsWhyMessagesWait(t *testing.T) {
	d := client.DurableInfo{Pending: 3, FirstStamp: 1}
	equal(t, "old letters wait", lettersWait(&d), true)
	d.Suspended = true
	equal(t, "they are blamed in a suspension", lettersWait(&d), false)
	q := queueStats{Queue: new(topology.Queue), backlog: backlogOf(&d)}
	equal(t, "without a consumer", q.notice(""), "")
	equal(t, "parked letters", q.notice(purposeParking), amqpview.Parked)
	q.consumers = 1
	equal(t, "with a consumer", q.notice(""), "")
}
