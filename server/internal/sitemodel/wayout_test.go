package sitemodel

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testtier"
)

var (
	deeper = flag.Int("deeper", 0, "search this many events deeper for states without a way out")
	update = flag.Bool("update", false, "with the tag integration, write "+waysFile)
)

// maxSteps bounds the way from any state to a cluster that confirms messages.
const maxSteps = 3

// waysFile has an example of each way out. TestWaysOut of package server plays them on whole servers.
const waysFile = "../../integration/testdata/ways-out.txt"

// searches says how many events each layout gets.
var searches = []struct {
	layout
	events int
}{
	{layout{servers: 1, core: 1, services: 1, standby: "sync"}, 5},
	{layout{servers: 1, core: 1, services: 1, standby: "async"}, 5},
	{layout{servers: 2, core: 1, services: 1, standby: "sync"}, 3},
	{layout{servers: 2, core: 1, services: 1, standby: "async"}, 3},
	{layout{servers: 3, core: 3, services: 3, standby: "sync"}, 3},
	{layout{servers: 3, core: 3, services: 3, standby: "async"}, 3},
}

// A finder follows the advice from each state that some events reach.
type finder struct {
	*deployment
	advise   func(*client.Status) string
	solved   map[shape]bool    // the running servers need none of the others
	examples map[string]string // the first trace for each kind of way
	faults   map[string]string // the same for each kind of fault
}

// A way has the steps to a working cluster. If the operator starts servers, it is the longest of the ways in which they may return.
type way struct {
	steps []string
	fault string
}

// groups returns the servers that stop or start in one event: a site, or a server. It leaves out a server that equals the one before.
func (d *deployment) groups(w *world, among set) (groups []set) {
	for i := range d.names {
		role := func(i int) [2]bool { return [2]bool{d.core[i/d.servers].has(i), d.services[i/d.servers].has(i)} }
		if among.has(i) && (i%d.servers == 0 || w[i] != w[i-1] || role(i) != role(i-1)) {
			groups = append(groups, 1<<i)
		}
	}
	for _, site := range d.site {
		if s := site & among; s&(s-1) != 0 {
			groups = append(groups, s)
		}
	}
	return groups
}

// events emits the worlds after one more fault or command, whether status advises that or not.
func (d *deployment) events(w world, emit func(world, ...string)) {
	up := d.up(&w)
	stops := func(w world, before ...string) {
		for _, servers := range d.groups(&w, up) {
			emit(d.stop(w, servers), append(append(before, "stop"), d.named(servers)...)...)
		}
	}
	stops(w)
	for _, servers := range d.groups(&w, d.all&^up) {
		for _, how := range []string{withData, powerCut, diskLost} {
			if up != 0 || how != diskLost {
				emit(d.start(w, how, servers), append([]string{how}, d.named(servers)...)...)
			}
		}
	}
	commands := []string{"perdure cluster force-quorum main"}
	for _, site := range siteNames {
		commands = append(commands, "perdure site promote "+site, "perdure site switch "+site)
		if d.servers > 1 {
			commands = append(commands, "perdure site promote "+site+" --cluster main", "perdure site switch "+site+" --cluster main")
		}
		if d.standby == "sync" {
			commands = append(commands, "perdure site release "+site)
		}
	}
	for _, command := range commands {
		next, err := d.run(w, command, false)
		if err != nil {
			continue
		}
		emit(next, command)
		if strings.Contains(command, "promote") {
			emit(must(d.run(w, command, true)), "interrupt", command)
		}
		for n, now := 0, next; d.act(&next); n, now = n+1, next { // servers stop before the others have finished
			stops(now, "interrupt", command, "after", fmt.Sprint(n), "steps by")
		}
	}
}

// wayOut follows the advice. The servers that are down stay so, unless the advice starts them.
func (f *finder) wayOut(w world, left int) (out way) {
	if _, confirms := f.leader(&w); confirms {
		return way{}
	}
	if left == 0 {
		return way{fault: "the cluster still confirms nothing"}
	}
	step := f.advise(f.status(&w))
	if step == "" {
		return way{fault: "status names no step"}
	}
	if names, starts := strings.CutPrefix(step, "start "); starts {
		var servers set
		for i, name := range f.names {
			if strings.Contains(names, name) {
				servers |= 1 << i
			}
		}
		for _, how := range []string{diskLost, powerCut, withData} {
			rest := f.wayOut(f.settled(f.start(w, how, servers)), left-1)
			rest.steps = append([]string{how + " " + strings.Join(f.named(servers), " ")}, rest.steps...)
			if out.fault == "" && (rest.fault != "" || len(rest.steps) > len(out.steps)) {
				out = rest
			}
		}
		return out
	}
	if f.wastes(&w, step) {
		return way{[]string{step}, "the cluster would begin empty, although the other site has a copy"}
	}
	next, err := f.run(w, step, false)
	if err != nil {
		return way{[]string{step}, "refused: " + err.Error()}
	}
	out = f.wayOut(f.settled(next), left-1)
	return way{append([]string{step}, out.steps...), out.fault}
}

// wastes reports whether a step promotes a site without data while the other one runs with some. An operator who has begun that
// promotion has chosen so.
func (d *deployment) wastes(w *world, step string) bool {
	v := d.versions[w[d.newest(w, d.all)].view]
	copies := d.where(w, func(_ int, s *server) bool { return s.log.last > 0 && d.versions[s.view].Promotions == v.Promotions })
	chosen := v.main.Beginning != nil || d.where(w, func(_ int, s *server) bool { return d.halted(s) && !s.conflict }) != 0
	for site, name := range siteNames {
		if strings.Contains(step, "promote "+name) && !chosen {
			return copies != 0 && copies&d.site[site] == 0
		}
	}
	return false
}

var particulars = regexp.MustCompile(`east|west|(,| )?(main-)?[ew]\d|\d+`)

// find searches breadth first, and returns the number of states. complete says that more events would reach no other.
func (f *finder) find(first world, events int) (states int, complete bool) {
	type reached struct {
		world
		trace string
	}
	seen, level := map[shape]bool{f.shapeOf(&first): true}, []reached{{world: first}}
	for ; events > 0 && len(level) > 0; events-- {
		var next []reached
		for _, from := range level {
			f.events(from.world, func(w world, event ...string) {
				w = f.settled(w)
				if shape := f.shapeOf(&w); !seen[shape] {
					trace := strings.TrimPrefix(from.trace+"; "+strings.Join(event, " "), "; ")
					seen[shape], next = true, append(next, reached{w, trace})
					f.judge(w, trace)
				}
			})
		}
		level = next
	}
	return len(seen), len(level) == 0
}

// A shape is a world in which each counter is replaced by its rank. The search continues only the first world of each shape.
type shape [len(world{})]struct {
	up, waits, vouches, conflict, keeps, claims bool
	condition, votes                            uint8
	gate                                        set
	current, released                           bool
	outline
	ranks [6]uint8
}

// An outline is what a view says, without its counters.
type outline struct {
	eastActive, switching, beginning, inPlace, bornSync bool
	eastKeeps, coreChanging, coreFollows                bool
	claimed, absent, source                             set
}

func outlineOf(v *version) outline {
	c := v.main
	o := outline{
		eastActive: c.Active == siteNames[0], switching: c.Switching, beginning: c.Beginning != nil, bornSync: c.BornSync,
		eastKeeps: v.KeepsRealm(&v.Sites[0]), coreChanging: v.CoreChanging, coreFollows: v.CoreFollows != "",
	}
	for i, svc := range v.services {
		switch {
		case svc == nil:
		case !svc.Claimed:
			o.inPlace = c.InPlace
		case slices.Contains(c.Absent, svc.ReplicaID):
			o.absent |= 1 << i
		case o.beginning && c.Beginning.Source == svc.ReplicaID:
			o.source |= 1 << i
		default:
			o.claimed |= 1 << i
		}
	}
	return o
}

func (d *deployment) shapeOf(w *world) (out shape) {
	var counters [len(world{})][6]uint64
	for i := range d.names {
		s, v, o := &w[i], d.versions[w[i].view], &out[i]
		o.up, o.waits, o.vouches, o.conflict, o.keeps = s.up, s.waits, s.vouches, s.conflict && d.halted(s), s.keeps
		o.claims, o.condition, o.votes, o.gate, o.outline = s.claims, s.log.condition, s.log.votes, s.log.gate, v.outline
		o.current, o.released = s.log.epoch == v.main.Epoch, s.log.last > 0 && s.log.releases < v.main.Releases
		counters[i] = [...]uint64{uint64(s.heard[0]), uint64(s.heard[1]), v.Promotions[0], v.Promotions[1], uint64(v.main.Epoch), uint64(s.log.epoch)<<8 | uint64(s.log.last)}
	}
	for i := range d.names {
		for k, own := range counters[i] {
			for j := range d.names {
				others := counters[j][k : k+1]
				if k < 4 { // the numbers of all promotions have one order
					others = counters[j][:4]
				}
				for _, other := range others {
					if other < own {
						out[i].ranks[k]++
					}
				}
			}
		}
	}
	return out
}

// judge follows the advice in one world. It leaves out a world in which no server answers status.
func (f *finder) judge(w world, trace string) {
	running := w.running()
	if f.up(&w) == 0 || f.solved[f.shapeOf(&running)] {
		return
	}
	way := f.wayOut(w, maxSteps)
	steps := strings.Join(way.steps, "; ")
	f.solved[f.shapeOf(&running)] = way.fault == "" && !strings.Contains(steps, "start")
	kind := particulars.ReplaceAllString(steps+way.fault, "")
	switch {
	case way.fault != "" && f.faults[kind] == "":
		f.faults[kind] = trace + " => " + steps + ": " + way.fault
	case way.fault == "" && steps != "" && f.examples[kind] == "" && !strings.Contains(trace, "interrupt"):
		f.examples[kind] = trace + " => " + steps
	}
}

func findWays(t *testing.T, l layout, events int, advise func(*client.Status) string) (f *finder) {
	synctest.Test(t, func(t *testing.T) { // a promotion reads the clock
		d, first := deploy(l)
		f = &finder{deployment: d, advise: advise, solved: map[shape]bool{}, examples: map[string]string{}, faults: map[string]string{}}
		states, complete := f.find(first, events)
		t.Logf("%v: %d states after %d events; complete: %v", l, states, events, complete)
	})
	return f
}

func TestStatusNamesAWayOut(t *testing.T) {
	examples := "# go test -tags integration ./server/internal/sitemodel -update writes these lines: a layout, events, and the steps that status then names.\n"
	for _, s := range searches {
		if testtier.Quick() && s.servers == 3 {
			s.events--
		}
		f := findWays(t, s.layout, s.events+*deeper, advice)
		for _, fault := range slices.Sorted(maps.Values(f.faults)) {
			t.Errorf("%v: %s", s.layout, fault)
		}
		for _, example := range slices.Sorted(maps.Values(f.examples)) {
			examples += fmt.Sprintf("%v: %s\n", s.layout, example)
		}
	}
	if testtier.Quick() || *deeper != 0 {
		return // the examples are those of the tag integration
	}
	if *update {
		must(0, os.WriteFile(waysFile, []byte(examples), 0o644))
	}
	if string(must(os.ReadFile(waysFile))) != examples {
		t.Errorf("the ways out have changed; run this test with -update, and then TestWaysOut of package server with -tags integration")
	}
}

func TestWrongAdviceIsFound(t *testing.T) {
	for _, wrong := range [][2]string{
		{" --cluster main", ""},
		{"promote west", "switch west"},
		{"promote east", "release west"},
		{"release west", "release east"},
		{"cluster force-quorum main", "site promote east"},
		{"start server e1", "start server w1"},
		{"promote west", "promote east"},
	} {
		l := layout{servers: 2, core: 1, services: 1, standby: "sync"}
		if f := findWays(t, l, 2, func(s *client.Status) string { return strings.Replace(advice(s), wrong[0], wrong[1], 1) }); len(f.faults) == 0 {
			t.Errorf("the search accepts %q in place of %q", wrong[1], wrong[0])
		}
	}
}
