package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// world is a realm whose servers report, and carry out what Spread decides.
type world struct {
	clusters []Cluster
	leader   map[uint64]uint64 // cluster -> seat
	term     map[uint64]uint64
	part     func(*Part) // changes reports
	silent   uint64      // server that does not report
}

// newWorld returns clusters with a service on each of the given servers, led by the first.
// The seat of a service is the number of its server.
func newWorld(servers ...[]uint64) *world {
	w := &world{leader: map[uint64]uint64{}, term: map[uint64]uint64{}}
	for i, list := range servers {
		c := Cluster{ID: uint64(i + 1)}
		for _, s := range list {
			c.Services = append(c.Services, Candidate{Seat: s, Server: s, Weight: 10})
		}
		w.clusters = append(w.clusters, c)
		w.leader[c.ID], w.term[c.ID] = list[0], 1
	}
	return w
}

func (w *world) reports() []Report {
	all := map[uint64]*Report{}
	var out []Report
	for _, c := range w.clusters {
		for _, s := range c.Services {
			r := all[s.Server]
			if r == nil {
				r = &Report{Server: s.Server}
				all[s.Server] = r
			}
			p := Part{Cluster: c.ID, Seat: s.Seat, Term: w.term[c.ID], Leads: w.leader[c.ID] == s.Seat, Steady: true}
			if w.part != nil {
				w.part(&p)
			}
			r.Parts = append(r.Parts, p)
		}
	}
	for id, r := range all {
		if id != w.silent {
			out = append(out, *r)
		}
	}
	slices.SortFunc(out, func(a, b Report) int { return int(a.Server) - int(b.Server) })
	return out
}

// settle carries out decisions until there is none, and returns how many moves there were.
func (w *world) settle(t *testing.T) (moves int) {
	t.Helper()
	for range 1000 {
		list := Spread(w.clusters, w.reports())
		if len(list) == 0 {
			return moves
		}
		for _, m := range list {
			if w.leader[m.Cluster] != m.From || w.term[m.Cluster] != m.Term || m.To == m.From {
				t.Fatalf("%+v, but server %d leads in term %d", m, w.leader[m.Cluster], w.term[m.Cluster])
			}
			w.leader[m.Cluster] = m.To
			w.term[m.Cluster]++
			moves++
		}
	}
	t.Fatalf("leaders move for ever: %v", w.leader)
	return 0
}

// loads returns how many clusters each of n servers leads.
func (w *world) loads(n int) []int {
	out := make([]int, n)
	for _, server := range w.leader {
		out[server-1]++
	}
	return out
}

func TestSpread(t *testing.T) {
	all := []uint64{1, 2, 3}
	six := slices.Repeat([][]uint64{all}, 6)
	for _, tc := range []struct {
		name   string
		change func(*world)
		on     [][]uint64
		want   []int
		moves  int
	}{
		{"one server started first", nil, six, []int{2, 2, 2}, 4},
		{"one cluster", nil, six[:1], []int{1, 0, 0}, 0},
		{"two clusters", nil, six[:2], []int{1, 1, 0}, 1},
		{"one server is a little ahead", nil, [][]uint64{all, all, {2, 1, 3}, {3, 1, 2}}, []int{2, 1, 1}, 0},
		{"over a third server", nil, [][]uint64{{1, 2}, {1, 2}, {2, 3}}, []int{1, 1, 1}, 2},
		{"a service that is not steady", func(w *world) {
			w.part = func(p *Part) { p.Steady = p.Seat != 3 }
		}, six, []int{3, 3, 0}, 3},
		{"a server that does not report", func(w *world) { w.silent = 2 }, six, []int{3, 0, 3}, 3},
		{"a greater weight", func(w *world) {
			for i := range w.clusters {
				w.clusters[i].Services = slices.Clone(w.clusters[i].Services)
				w.clusters[i].Services[1].Weight = 1
			}
		}, six, []int{3, 0, 3}, 3},
		{"preferred services", func(w *world) {
			for i := range w.clusters {
				w.clusters[i].Services = slices.Clone(w.clusters[i].Services)
				w.clusters[i].Services[0].Prefer = i < 4
			}
		}, six, []int{4, 1, 1}, 2},
		{"a leader that an operator chose", func(w *world) {
			w.part = func(p *Part) {
				if p.Seat == 2 && p.Cluster <= 5 { // it remembers the first term
					p.Chosen = 1
				}
			}
		}, six, []int{5, 1, 0}, 1},
		{"busy clusters", func(w *world) { w.part = func(p *Part) { p.Busy = p.Seat == 1 } }, six, []int{6, 0, 0}, 0},
		{"elections", func(w *world) {
			w.part = func(p *Part) {
				if p.Seat == 3 {
					p.Term++
				}
			}
		}, six, []int{6, 0, 0}, 0},
	} {
		w := newWorld(tc.on...)
		if tc.change != nil {
			tc.change(w)
		}
		moves := w.settle(t)
		if got := w.loads(3); !slices.Equal(got, tc.want) || moves != tc.moves {
			t.Errorf("%s: the servers lead %v after %d moves, want %v after %d", tc.name, got, moves, tc.want, tc.moves)
		}
	}
}

// Wherever the services are, the leaders end as evenly spread as they can be.
func TestSpreadIsTheBest(t *testing.T) {
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		n := 3 + rng.IntN(3)
		on := make([][]uint64, 1+rng.IntN(6))
		for i := range on {
			for _, s := range rng.Perm(n)[:1+rng.IntN(3)] {
				on[i] = append(on[i], uint64(s+1))
			}
		}
		w := newWorld(on...)
		w.settle(t)
		if got, want := squares(w.loads(n)), best(on, make([]int, n)); got != want {
			t.Fatalf("seed %d: services on %v: the servers lead %v; it could be more even", seed, on, w.loads(n))
		}
	}
}

// squares is smaller the more even the numbers are.
func squares(numbers []int) (sum int) {
	for _, n := range numbers {
		sum += n * n
	}
	return sum
}

// best tries every leader of every cluster.
func best(on [][]uint64, leads []int) int {
	if len(on) == 0 {
		return squares(leads)
	}
	least := -1
	for _, s := range on[0] {
		leads[s-1]++
		if n := best(on[1:], leads); least < 0 || n < least {
			least = n
		}
		leads[s-1]--
	}
	return least
}

// A thousand clusters are decided at once, at most 64 moves at a time.
func TestSpreadMany(t *testing.T) {
	w := newWorld(slices.Repeat([][]uint64{{1, 2, 3}}, 1000)...)
	if n := len(Spread(w.clusters, w.reports())); n != mostMoves {
		t.Errorf("%d moves at once", n)
	}
	w.settle(t)
	if got := fmt.Sprint(slices.Max(w.loads(3)) - slices.Min(w.loads(3))); got != "1" {
		t.Errorf("the servers lead %v", w.loads(3))
	}
}
