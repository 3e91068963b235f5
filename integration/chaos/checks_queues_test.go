package chaos

import (
	"strings"
	"testing"
	"time"
)

func TestChecksOfQueues(t *testing.T) {
	// audits confirms one job of a kind, and finds it in these places of the durable own.
	audits := func(kind string, found ...string) func(*scene) {
		return func(s *scene) {
			q := newJobBook(s.run)
			g := q.near
			if kind == "far" {
				g = q.far
			}
			m := newJob(s.life, g, kind)
			_ = g.end(m, 0, nil) // returns nil
			body, p := string(m.Body), places{}
			if strings.Contains(kind, "-") {
				q.probes.value[body] = strings.HasSuffix(kind, "-2") // that is the present matcher
			}
			if found != nil {
				p[body] = found
			}
			q.judge(&audit{run: s.run, before: time.Now().Add(time.Second)}, "own", p)
		}
	}
	low, early, late := stored{id: 1, body: "long 0"}, stored{id: 2, body: "long 5"}, stored{id: 3, body: "far 5"}
	takes := func(taken ...stored) func(*scene) {
		return func(s *scene) { judgeShelf(&audit{run: s.run}, []stored{low, early, late}, taken) }
	}
	holds := func(durables ...string) func(*scene) { return func(s *scene) { judgeHeld(s.life, durables, 3, 1) } }
	playScenes(t, []script{
		{"a job is done", "", audits("long", "done")},
		{"a job has expired", "", audits("short", "expired")},
		{"a job is done and has expired", doneOrDead, audits("short", "done", "expired")},
		{"a job disappears", noLoss, audits("short")},
		{"a job does not cross the link", noLoss, audits("far")},
		{"a job without a time to live expires", letterSaysWhy, audits("long", "expired")},
		{"the new matcher applies", "", audits("own-2", "done")},
		{"the new matcher does not apply", noLoss, audits("own-2")},
		{"the old matcher has ended", "", audits("own-1")},
		{"the old matcher still applies", matcherHolds, audits("own-1", "done")},
		{"the matcher of another durable applies", matcherHolds, audits("work-2", "done")},
		{"the most urgent jobs", "", takes(early, late)},
		{"a lower level goes first", urgentFirst, takes(low, early, late)},
		{"a level is out of order", urgentFirst, takes(late, early)},
		{"a job is passed", urgentFirst, takes(early, low)},
		{"within both limits", "", holds("work", "own", "own")},
		{"beyond the pool", withinCredit, holds("work", "own", "own", "own")},
		{"beyond the prefetch", withinCredit, holds("work", "work")},
	})
}
