//go:build integration

package integration

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

// West recovers a message, and is lost with all or a part of that. East then recovers the message and west's copies.
func TestWayBackServesEachTargetOnceAfterTwoDisasters(t *testing.T) {
	for name, steps := range map[string][]string{
		"a debt arises while west is away":     {"part", "original", "lose", "fill", "original", "return", "empty"},
		"both sites pay":                       {"fill", "original", "empty", "part", "original", "lose", "original", "return"},
		"only west has a debt":                 {"part", "fill", "original", "lose", "original", "return"},
		"two copies come first":                {"part", "fill", "original", "empty", "original", "lose", "return", "copies", "original"},
		"a copy leaves a debt to the original": {"part", "original", "lose", "fill", "return", "copies", "empty", "original"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				w := openWayBack(t, "{name: work, endpoint: true, retention: {time: 1h}, "+limitedWork+"}", "", "")
				w.part()
				w.pub("work", "1")
				first := admin.LostQuery{Cluster: "main", Promotion: w.lose("west")}
				w.cut(nil)
				original := w.plans(first, "")
				time.Sleep(10 * time.Second)
				do := map[string]func(){
					"part":     w.part,
					"lose":     func() { w.lose("east") },
					"return":   func() { w.cut(nil) },
					"fill":     func() { w.pub("work", "", "", "") },
					"empty":    func() { w.ack("work", "few", 3) },
					"original": func() { w.adds(original) },
					"copies":   func() { w.addsBodies(ofMain) },
				}
				for _, step := range steps {
					do[step]()
				}
				w.addsBodies(first)
				w.addsBodies(ofMain)
				w.hasOneBody("all", client.OfDurable("all"))
				w.hasOneBody("few", client.OfDurable("few"))
				must(admin.New(w.c).PurgeDurable(w.ctx(), "work", "few", 0)) // it may have a copy of its own
				w.hasOneBody("retention")
				w.lists(first, "")
			})
		})
	}
}

// addsBodies recovers the lost messages that have a body.
func (w *wayBack) addsBodies(q admin.LostQuery) {
	var lost []*client.LostMessage
	w.until("the old site has set everything aside", func() bool {
		lost = nil
		report, err := admin.New(w.c).LostMessages(w.ctx(), q, func(l *client.LostMessage) error {
			if len(l.Message.Body) > 0 {
				lost = append(lost, l)
			}
			return nil
		})
		return err == nil && len(report.Warnings) == 0
	})
	w.adds(lost)
}

func (w *wayBack) hasOneBody(target string, of ...client.BrowseOption) {
	bodies := ""
	for m, err := range w.c.Browse(w.ctx(), "work", of...) {
		w.check(err)
		bodies += string(m.Body())
	}
	if bodies != "1" {
		w.node.t.Errorf("%s has the bodies %q", target, bodies)
	}
}

func TestWayBackBringsLaterWhatWasGivenUp(t *testing.T) {
	onWayBack(t, "retention: {time: 1h}, "+limitedWork, func(_ *testing.T, w *wayBack) {
		w.part()
		w.pub("work", "1")
		w.lose("west")
		w.cut(nil)
		w.adds(w.plans(mainWithout("all", "few"), "given-up durable all 1, given-up durable few 1"))
		w.has("work", "1")
		w.lists(mainWithout("all", "few"), "")
		w.lists(ofMain, "work:1[all few]")
	})
}

func mainWithout(names ...string) admin.LostQuery {
	var targets admin.LostTargets
	for _, name := range names {
		targets = append(targets, admin.LostTarget{Name: name})
	}
	return admin.LostQuery{Cluster: "main", Targets: &targets}
}
