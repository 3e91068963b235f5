package store

import (
	"bytes"
	"flag"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var backlogSize = flag.Int("backlog", 20_000_000, "the messages of BenchmarkLongestTurn")

// BenchmarkLongestTurn reports the processor time of the longest turn that a change takes, with its checkpoint. The collector
// runs between the turns. Use -benchtime 1x.
func BenchmarkLongestTurn(b *testing.B) {
	for _, c := range backlogCases() {
		b.Run(c.name, func(b *testing.B) {
			full, pages := c.filled(b, LevelPieces, 0, *backlogSize), disk{}
			pages.save(b, full.m)
			full.m = nil
			keys := slices.Sorted(maps.Keys(pages))
			for name := range strings.FieldsSeq(c.changes) {
				b.Run(name, func(b *testing.B) {
					r := *full
					r.t, r.m = b, New()
					for _, key := range keys {
						if err := r.m.LoadPage([]byte(key), pages[key]); err != nil {
							b.Fatal(err)
						}
					}
					if err := r.m.Loaded(r.index); err != nil {
						b.Fatal(err)
					}
					r.m.Hash()
					c.timeTurns(b, &r, name)
				})
			}
		})
	}
}

func (c backlogCase) timeTurns(b *testing.B, r *rig, name string) {
	const checkpointEvery = 50 // turns: a second of Advances
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	var longest, sum time.Duration
	turns, began := 0, threadTime(b)
	c.change(r, name, func(command []byte) {
		r.index++
		r.now += 20e6
		if _, err := r.m.Apply(r.index, r.term, r.now, [][]byte{command}, []uint32{100}, nil); err != nil {
			b.Fatal(err)
		}
		r.m.Events()
		if r.m.WantsCheckpoint() || turns%checkpointEvery == 0 {
			var pages [][2][]byte
			r.m.Changed(func(key, value []byte) { pages = append(pages, [2][]byte{bytes.Clone(key), value}) })
			r.m.Dead(func(uint64) {})
		}
		took := threadTime(b) - began
		longest, sum, turns = max(longest, took), sum+took, turns+1
		if turns%256 == 0 {
			runtime.GC()
		}
		began = threadTime(b)
	})
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(longest.Seconds()*1000, "longest-ms")
	b.ReportMetric(sum.Seconds(), "all-s")
	b.ReportMetric(float64(turns), "turns")
}

func threadTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_THREAD, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
