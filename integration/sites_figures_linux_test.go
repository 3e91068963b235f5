//go:build integration

package integration

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

var (
	siteRate     = flag.Int("site-rate", 1000, "how many messages of 1 KiB BenchmarkSites publishes in a second")
	siteMode     = flag.String("site-durability", "sync", "the durability of the cluster of BenchmarkSites")
	siteSteady   = flag.Duration("site-steady", 10*time.Second, "how long BenchmarkSites measures without faults")
	siteBacklog  = flag.Int("site-backlog-mb", 200, "the backlog during the switches, promotions and the outage of BenchmarkSites, in MB")
	siteSwitches = flag.Int("site-switches", 10, "how often BenchmarkSites switches")
	siteSeeds    = flag.Int("site-seeds", 20, "how often BenchmarkSites kills the active site")
	siteWait     = flag.Duration("site-wait", 30*time.Second, "how long BenchmarkSites tries to publish to a site that has restarted behind a cut")
	siteOutage   = flag.Duration("site-outage", time.Minute, "how long BenchmarkSites cuts the WAN")
)

// BenchmarkSites measures a standby site, with six servers in two network namespaces and a round trip of 40 ms. It fails
// if a guarantee does not hold. It only prints times and bytes, and needs -v for that. Each part runs once, whatever b.N is.
func BenchmarkSites(b *testing.B) {
	b.Run("steady", siteSteadyState)
	b.Run("switch", siteSwitching)
	b.Run("kill", siteKills)
	b.Run("interrupt", siteInterruptions)
	b.Run("split-async", siteSplit)
	b.Run("split-sync", siteSplitUnderSync)
	b.Run("restart", siteRestarts)
	b.Run("outage", siteCutOff)
}

func sixServers(standby string, backlogMB int) sitePlan {
	return sitePlan{servers: 3, roundTrip: siteRoundTrip, standby: standby, durability: *siteMode, rate: *siteRate, backlogMB: backlogMB}
}

func percentile(list []time.Duration, p int) time.Duration {
	return slices.Sorted(slices.Values(list))[(len(list)-1)*p/100].Round(10 * time.Microsecond)
}

func since(t time.Time) time.Duration { return time.Since(t).Round(time.Millisecond) }

// meter returns a function that reports the bytes on the WAN and the published bytes from now on.
func (r *twoSites) meter() func() (wan, published float64) {
	read := func() (wan, published float64) {
		r.east.each(func(e *harness.Node) {
			r.west.each(func(w *harness.Node) { wan += float64(r.wan.Sent(e, w).All + r.wan.Sent(w, e).All) })
		})
		r.orders.Lock()
		defer r.orders.Unlock()
		return wan, float64(len(r.orders.list) * orderSize)
	}
	wanBefore, publishedBefore := read()
	return func() (float64, float64) {
		wan, published := read()
		return wan - wanBefore, published - publishedBefore
	}
}

// snapshots counts the copies of the cluster that servers have begun to send.
func (r *twoSites) snapshots() (n int) {
	for _, server := range r.Nodes {
		for line := range strings.Lines(server.LogText()) {
			if strings.Contains(line, "sending snapshot") && strings.Contains(line, "group=main") {
				n++
			}
		}
	}
	return n
}

// siteSteadyState compares the time of a publish with that of a cluster with three local read replicas.
func siteSteadyState(b *testing.B) {
	var local time.Duration
	for _, kind := range []string{"local", "async", "sync"} {
		b.Run(kind, func(b *testing.B) {
			plan := sixServers(kind, 0)
			if kind == "local" {
				plan.standby, plan.roundTrip = "", 0
			}
			r := openSites(b, plan)
			app := r.run()
			began, bytes := time.Now(), r.meter()
			harness.Pause(*siteSteady)
			wan, published := bytes()
			var times, lags []time.Duration
			for _, it := range app.confirmed() {
				if it.sent.After(began) {
					times = append(times, it.confirmed.Sub(it.sent))
				}
			}
			// The questions cost processor time and cross the WAN, so they come after the other figures.
			for began = time.Now(); kind == "async" && time.Since(began) < *siteSteady; harness.Pause(20 * time.Millisecond) {
				s, err := r.admin.Sites(r.call())
				if r.check(err); s.Clusters[0].Leader != "" {
					lags = append(lags, s.Clusters[0].Lag)
				}
			}
			app.stop()
			p50 := percentile(times, 50)
			b.Logf("publish p50 %v, p99 %v; the WAN carries %.2f times the published bytes; %v", p50, percentile(times, 99), wan/published, r.account(false))
			if kind == "local" {
				local = p50
			} else if kind == "async" && local > 0 {
				b.Logf("p50 is %.2f times that with local read replicas", float64(p50)/float64(local))
			}
			if len(lags) > 0 {
				b.Logf("lag p50 %v, p99 %v, in %d samples", percentile(lags, 50), percentile(lags, 99), len(lags))
			}
		})
	}
}

// siteSwitching switches back and forth. That loses nothing, copies nothing, and leaves the lock with its holder.
func siteSwitching(b *testing.B) {
	for _, standby := range []string{"async", "sync"} {
		b.Run(standby, func(b *testing.B) {
			r := openSites(b, sixServers(standby, *siteBacklog))
			app, copies, bytes := r.run(), r.snapshots(), r.meter()
			harness.Pause(*siteSteady)
			wan, published := bytes()
			usual, bytes := wan/published, r.meter()
			var took []time.Duration
			for i := range *siteSwitches {
				took = append(took, r.switchTo([]site{r.west, r.east}[i%2]))
				app.continues()
			}
			wan, published = bytes()
			app.stop()
			sum, list, gap := r.account(false), app.confirmed(), time.Duration(0)
			for i := 1; i < len(list); i++ {
				gap = max(gap, list[i].confirmed.Sub(list[i-1].confirmed))
			}
			again := len(r.orders.delivered) - len(slices.Compact(slices.Sorted(slices.Values(r.orders.delivered))))
			b.Logf("%d switches: the command takes %v, at most %v; the longest gap is %v; %v; %d are delivered twice",
				len(took), percentile(took, 50), percentile(took, 100), gap.Round(time.Millisecond), sum, again)
			b.Logf("the WAN carries %.2f MB beyond the usual %.2f times the published bytes", (wan-usual*published)/1e6, usual)
			if copies = r.snapshots() - copies; copies > 0 || len(app.tokens()) != 1 {
				b.Errorf("the servers have sent %d snapshots, and the lock had the tokens %v", copies, app.tokens())
			}
		})
	}
}

// siteKills kills the east, and promotes the west. With odd seeds, the application rests while the WAN is cut. So the
// east shows its state at the entry with which the west continues. With even seeds, the kill comes at any moment.
func siteKills(b *testing.B) {
	var firsts []time.Duration
	for seed := 1; seed <= *siteSeeds; seed++ {
		b.Run(fmt.Sprint(seed), func(b *testing.B) {
			r := openSites(b, sixServers("async", *siteBacklog))
			app, hashes := r.run(), map[uint64]string{}
			harness.Pause(time.Duration(rand.New(rand.NewPCG(uint64(seed), 0)).Int64N(int64(2 * time.Second))))
			if seed%2 == 1 {
				resume := app.pause.Shut()
				r.AwaitIdentical("main")
				r.AwaitIdentical("main") // the first one may have come before the last acknowledgements
				r.cut()
				r.noteHashes(r.east, hashes)
				resume()
				app.continues()
			}
			r.east.each((*harness.Node).Kill)
			ofWest := r.noteHashes(r.west, map[uint64]string{})
			began := time.Now()
			promoted := r.promote()
			took := since(began)
			app.continues()
			list := app.confirmed()
			first := list[slices.IndexFunc(list, func(it order) bool { return it.id.Epoch() > list[0].id.Epoch() })].confirmed.Sub(began)
			firsts = append(firsts, first)
			hash, known := hashes[promoted.LastIndex]
			if known && hash != ofWest[promoted.LastIndex] {
				b.Errorf("at entry %d, the east has the state %s, and the west has %v", promoted.LastIndex, hash, ofWest)
			}
			r.wan.Heal()
			began = time.Now()
			r.east.each((*harness.Node).Start)
			r.settle(r.west)
			back := since(began)
			app.stop()
			b.Logf("promote takes %v, the first publish %v, the return %v; hashes compared at entry %d: %v; %v",
				took, first.Round(time.Millisecond), back, promoted.LastIndex, known, r.account(true))
			app.reportsLosses()
		})
	}
	if len(firsts) > 0 {
		b.Logf("the first publish after %d promotions: p50 %v, at most %v", len(firsts), percentile(firsts, 50), percentile(firsts, 100))
	}
}

// noteHashes adds the state hashes that the servers of a site have now, by entry.
func (r *twoSites) noteHashes(s site, hashes map[uint64]string) map[uint64]string {
	s.each(func(n *harness.Node) {
		status, err := r.at(n).StatusAt(r.call(), n.Client)
		r.check(err)
		for _, svc := range status.Clusters[0].Services {
			if svc.Server == n.Name {
				hashes[svc.Applied] = svc.StateHash
			}
		}
	})
	return hashes
}

// promotionSteps are the steps of a promotion, each with the line that the promoting server logs.
var promotionSteps = []struct{ name, line string }{
	{"planned", "an operator promotes a site"},
	{"pledged", "for the promotion of its site"},
	{"installed", "the realm group begins a new epoch"},
	{"followed", "this server follows a promotion"},
	{"opened", "service started"},
}

// siteInterruptions kills the promoting server, or heals the WAN, as soon as the log of that server shows a step.
func siteInterruptions(b *testing.B) {
	for _, step := range promotionSteps {
		b.Run("kill-when-"+step.name, func(b *testing.B) { interruptPromotion(b, step.line, true) })
		b.Run("heal-when-"+step.name, func(b *testing.B) { interruptPromotion(b, step.line, false) })
	}
}

func interruptPromotion(b *testing.B, line string, kills bool) {
	r := openSites(b, sixServers("sync", 0))
	app, promoter := r.run(), r.west.servers[0]
	mend := r.cut()
	ctx, cancel := context.WithCancel(r.call())
	defer cancel()
	admin, logged, ended := r.at(promoter), len(promoter.LogText()), make(chan error, 1)
	go func() {
		_, err := admin.PromoteSite(ctx, "west", "tests", false)
		ended <- err
	}()
	for over := false; !strings.Contains(promoter.LogText()[logged:], line); harness.Pause(time.Millisecond) {
		if over {
			b.Fatalf("the promotion has ended without the line %q: %v", line, <-ended)
		}
		over = len(ended) > 0
	}
	if kills {
		promoter.Kill()
		cancel()
	} else {
		mend()
	}
	interrupted, repeats := <-ended, 0
	admin = r.at(r.west.servers[1])
	harness.Await(b, 2*time.Minute, "the repeated promotion", func(ctx context.Context) error {
		repeats++
		_, err := admin.PromoteSite(ctx, "west", "tests", false)
		return err
	})
	if app.continues(); kills {
		promoter.Start()
	}
	mend()
	r.settle(r.west)
	r.oneRealm()
	app.stop()
	sum := r.account(true)
	if b.Logf("the first command ends with %v; it is repeated %d times; %v", interrupted, repeats, sum); sum.exported > 0 {
		b.Errorf("the promotion has lost confirmed messages")
	}
}

// oneRealm changes the definition at each server. Two realm groups would give a revision twice.
func (r *twoSites) oneRealm() {
	var before uint64
	for _, n := range r.Nodes {
		admin := r.at(n)
		_, err := admin.ApplyRealm(r.call(), []byte(r.definition()+"  - {name: by-"+n.Name+", store: state}\n"), "realm.yaml")
		r.check(err)
		got, err := admin.GetRealm(r.call(), 0)
		if r.check(err); got.Revision <= before {
			r.t.Fatalf("%s makes revision %d after revision %d", n.Name, got.Revision, before)
		}
		before = got.Revision
	}
}

// token takes a lock, and returns it again.
func (a *application) token() uint64 {
	a.r.t.Helper()
	lock, err := a.c.Lock(a.r.call(), "state", "turns")
	a.r.check(err)
	a.r.check(lock.Return(a.r.call()))
	return lock.Token()
}

// siteSplit promotes the west behind a cut, while the east continues for its own application. That one reaches the west
// in the end, through the servers of the east.
func siteSplit(b *testing.B) {
	plan := sixServers("async", 0)
	plan.forgets = true
	r := openSites(b, plan)
	inEast := r.run(r.east.here())
	mend := r.cut()
	inEast.continues()
	r.promote()
	inWest := r.run(r.west.here())
	inEast.continues()
	lowest, highest := min(inWest.token(), inWest.tokens()[0]), max(inEast.token(), slices.Max(inEast.tokens()))
	healed := time.Now()
	mend()
	r.settle(r.west)
	inEast.continues()
	inEast.stop()
	inWest.stop()
	list := inEast.confirmed()
	last := list[slices.IndexFunc(list, func(it order) bool { return it.id.Epoch() > list[0].id.Epoch() })-1]
	b.Logf("the last confirmation of the east comes %v after the heal; %v", last.confirmed.Sub(healed).Round(time.Millisecond), r.account(true))
	if b.Logf("the highest token of the east is %d, and the lowest of the west %d", highest, lowest); lowest <= highest {
		b.Error("the tokens of the west are not above those of the east")
	}
}

// siteSplitUnderSync is siteSplit with standby: sync. The east confirms and delivers nothing that the west lacks.
func siteSplitUnderSync(b *testing.B) {
	r := openSites(b, sixServers("sync", 0))
	inEast := r.run(r.east.here())
	mend := r.cut()
	r.promote()
	inWest := r.run(r.west.here())
	harness.Pause(*siteSteady)
	mend()
	r.settle(r.west)
	inEast.continues()
	inEast.stop()
	inWest.stop()
	sum := r.account(true)
	if b.Log(sum); sum.exported > 0 {
		b.Error("the promotion has lost confirmed messages")
	}
	inEast.reportsLosses()
	for _, id := range r.orders.delivered {
		if r.orders.list[r.orders.numbers[id]].id != id {
			b.Fatalf("the east has delivered %v, which the west lacks", id)
		}
	}
}

// siteRestarts restarts the east behind a cut: first one server after the other, and then all at once.
func siteRestarts(b *testing.B) {
	r := openSites(b, sixServers("async", 0))
	app := r.run(r.east.here())
	mend := r.cut()
	var took []time.Duration
	r.east.each(func(n *harness.Node) {
		n.Stop()
		began := time.Now()
		n.Start()
		n.Ready()
		took = append(took, since(began))
		app.continues()
	})
	b.Logf("in a rolling restart, the servers are ready after %v", took)

	r.east.each((*harness.Node).Stop)
	stopped := time.Now()
	r.east.each((*harness.Node).Start)
	harness.Pause(*siteWait)
	r.east.each(func(n *harness.Node) {
		harness.Await(b, time.Minute, "/readyz to say why", func(ctx context.Context) error {
			if err := n.Readyz(ctx); err == nil || !strings.Contains(err.Error(), "waiting for site west") {
				return fmt.Errorf("it says %w", err)
			}
			return nil
		})
	})
	if list := app.confirmed(); list[len(list)-1].sent.After(stopped) {
		b.Errorf("the east confirms %v, and does not know whether the west was promoted", list[len(list)-1].id)
	}
	b.Logf("after a restart of all, the east confirms nothing for %v; %v", since(stopped), r.east.servers[0].Readyz(r.call()))
	healed := time.Now()
	mend()
	app.continues()
	back := since(healed)
	app.stop()
	b.Logf("the application continues %v after the heal; %v", back, r.account(false))
}

// siteCutOff cuts the WAN for long. The west then catches up from the log.
func siteCutOff(b *testing.B) {
	r := openSites(b, sixServers("async", *siteBacklog))
	app, copies, bytes := r.run(), r.snapshots(), r.meter()
	mend := r.cut()
	harness.Pause(*siteOutage)
	app.stop()
	healed := time.Now()
	mend()
	r.AwaitIdentical("main")
	wan, published := bytes()
	b.Logf("the west catches up in %v; the WAN carries %.2f times the published bytes; %v", since(healed), wan/published, r.account(false))
	if copies = r.snapshots() - copies; copies > 0 {
		b.Errorf("the servers have sent %d snapshots", copies)
	}
}
