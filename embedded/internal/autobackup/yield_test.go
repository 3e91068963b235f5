//go:build integration

package autobackup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
)

func answerOf(t *testing.T, s *scheduler) string {
	return string(apitest.Must(s.answer(t.Context(), []byte(s.plan.Place))))
}

// s1 hears of the claim of s2 only while it writes, as after a partition.
func TestWriterYieldsToAnEarlierOne(t *testing.T) {
	t.Parallel()
	document := "realm: r\nclusters:\n"
	for i := range 12 { // so that the backup lasts longer than a poll
		document += fmt.Sprintf("  - {name: c%d, services: [{name: m, server: s2}], stores: [{name: s%[1]d}]}\n", i)
	}
	for name, rival := range map[string]struct {
		since, wrote time.Duration
		writes, wins bool
	}{
		"earlier writer": {-time.Minute, 0, true, true},
		"hung writer":    {-time.Minute, -time.Minute, true, false},
		"later writer":   {0, 0, true, false},
		"only looks":     {-time.Minute, 0, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour))) // the test needs one interval
				place := t.TempDir()
				nodes := start(t, 3, place, func(c *server.Config) { c.BackupEvery = time.Hour })
				s1, s2 := nodes[0].scheduler, nodes[1].scheduler
				s2.Stop()
				nodes[2].scheduler.Stop()
				s2.claimed.Store(new(time.Now()))
				nodes[1].Apply(document)
				time.Sleep(10 * time.Second)
				nodes[0].Network().Set(testnet.Around("s1"), testnet.Link{Latency: 150 * time.Millisecond})
				s2.claimed.Store(nil)
				for end := time.Now().Add(time.Minute); !strings.HasPrefix(answerOf(t, s1), writerPrefix); time.Sleep(10 * time.Millisecond) {
					if time.Now().After(end) {
						t.Fatalf("s1 begins no backup: %+v", s1.Status())
					}
				}
				if rival.writes {
					s2.wrote.Store(new(time.Now().Add(rival.wrote)))
				}
				s2.claimed.Store(new(time.Now().Add(rival.since)))
				time.Sleep(30 * time.Second)
				status := s1.Status()
				if status.Running || status.Failure != "" || rival.wins != (status.LastGood == nil) {
					t.Fatalf("s1 reports %+v", status)
				}
				if rival.wins {
					want(t, place)
				}
				s2.claimed.Store(nil) // s2 has died, so s1 replaces it
				time.Sleep(30 * time.Second)
				want(t, place, 1)
			})
		})
	}
}
