package memory

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/heap"
)

const point = 10 << 20 // of the limit

// rig is a guard with a heap that shows its data only after a collection, as the real one does. Its figures are points.
type rig struct {
	Guard
	t      *testing.T
	events *eventlog.Ring

	data, live, all, collections, surveys atomic.Uint64
}

func (r *rig) Measure() heap.Use {
	return heap.Use{Live: r.live.Load() * point, WithGarbage: r.all.Load() * point}
}

func (r *rig) Collect() {
	r.live.Store(r.data.Load())
	r.all.Store(r.data.Load())
	r.collections.Add(1)
}

func play(t *testing.T, enforced bool, f func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, events: new(eventlog.Ring)}
		r.Limit, r.Heap = Limit{Bytes: 100 * point, Enforced: enforced}, r
		survey := func(context.Context) []Store {
			r.surveys.Add(1)
			return []Store{{ID: 1, Name: "small", Bytes: 4 * point}, {ID: 2, Name: "large", Bytes: 5 * point}}
		}
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() {
			r.Run(t.Context(), Server{Name: "s1", Events: r.events, Survey: survey, Changed: func() { /* no peers */ }})
		})
		f(r)
	})
}

// hold changes the data, and checks the stage a little later.
func (r *rig) hold(points uint64, want Stage) {
	r.t.Helper()
	synctest.Wait()
	r.data.Store(points)
	r.all.Store(max(r.all.Load(), points))
	time.Sleep(3 * time.Second)
	synctest.Wait()
	if got := r.Report().Stage; got != want {
		r.t.Fatalf("with %d %%, the stage is %d, want %d", points, got, want)
	}
}

func TestStagesEndLowerThanTheyBegin(t *testing.T) {
	play(t, true, func(r *rig) {
		for _, step := range []struct {
			points uint64
			want   Stage
		}{{50, Short}, {60, Full}, {70, Spent}, {69, Spent}, {59, Full}, {45, Short}, {44, Low}, {49, Low}, {35, Low}, {34, Enough}} {
			r.hold(step.points, step.want)
			if s := r.Shortage(); s.Stops(1) != (step.want >= Full) || s.Stops(2) != (step.want >= Short) {
				t.Errorf("with %d %%, the shortage is %v", step.points, s)
			}
		}
		var kinds []string
		for _, e := range r.events.Read(0, time.Time{}).Events {
			kinds = append(kinds, e.Kind.Name)
		}
		if got := strings.Join(kinds, " "); got != "memory-full memory-full memory-full memory-low memory-ok" {
			t.Errorf("the events are %s", got)
		}
	})
}

func TestGarbageRefusesNothing(t *testing.T) {
	play(t, true, func(r *rig) {
		r.all.Store(49)
		r.hold(20, Enough)
		if r.collections.Load() > 0 {
			t.Error("a server with enough memory collects")
		}
		r.all.Store(74)
		r.hold(20, Enough)
		if r.surveys.Load() > 0 {
			t.Error("garbage has raised the stage")
		}
	})
}

func TestGuardOnlyWarns(t *testing.T) {
	play(t, false, func(r *rig) {
		synctest.Wait()
		r.live.Store(80)
		r.hold(80, Exhausted)
		if r.Shortage() != nil || r.Room() < 100*point || r.Report().Refuses() || !strings.Contains(r.Report().Problem().String(), "memory_limit") {
			t.Errorf("the shortage is %v: %s", r.Shortage(), r.Report().Problem())
		}
	})
}

func TestInflatedSampleRefusesNothing(t *testing.T) {
	play(t, true, func(r *rig) {
		r.hold(46, Enough)
		r.live.Store(52)
		r.hold(46, Low)
	})
}

func TestCopiesShareTheRoom(t *testing.T) {
	play(t, true, func(r *rig) {
		r.hold(50, Short)
		release, first := r.Reserve(15 * point)
		_, second := r.Reserve(15 * point)
		release()
		r.hold(80, Exhausted)
		_, small := r.Reserve(point)
		if !first || second || !small {
			t.Errorf("the copies fit: %v, %v, %v", first, second, small)
		}
	})
}

func TestStoresShareTheBudgetOfKeys(t *testing.T) {
	l, stores := Limit{Bytes: 300e6}, []Store{{Automatic: 200_000}, {}, {Automatic: 10_000}, {Automatic: 900_000}}
	got := [...]uint64{l.keysOfStore(Enough, stores[:3]), l.keysOfStore(Enough, stores), l.keysOfStore(Low, stores)}
	if want := [...]uint64{0, 145_000, 25_000}; got != want {
		t.Errorf("each store keeps %v, want %v", got, want)
	}
}

func TestParseLimit(t *testing.T) {
	for setting, divisor := range map[string]int{"off": 1, "128MiB": 16, "300MiB": 7, "1GiB": 2, "1900MiB": 1, "1TiB": 1} {
		if l, err := ParseLimit(setting); err != nil || l.Divisor() != divisor || l.Enforced == (setting == "off") {
			t.Errorf("%s gives %v with the divisor %d: %v", setting, l, l.Divisor(), err)
		}
	}
	for _, setting := range []string{"0", "512", "-1GiB", "50%", "on"} {
		if _, err := ParseLimit(setting); err == nil {
			t.Errorf("%s is accepted", setting)
		}
	}
	if l, err := ParseLimit(""); err != nil || l.Enforced {
		t.Errorf("no setting gives %v: %v", l, err)
	}
}
