package store

import (
	"fmt"
	"math"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/testtier"
)

// heldEntries is a Holder.
type heldEntries map[uint64]int

func (h heldEntries) Hold(index uint64) { h[index]++ }

func (h heldEntries) Release(index uint64) {
	if h[index]--; h[index] == 0 {
		delete(h, index)
	}
}

func TestCursorKeepsItsMoment(t *testing.T) {
	for seed := range uint64(30) {
		p := newKeyPlayer(t, seed)
		for range 20 {
			p.put(p.keys()...)
		}
		prefix, from, held := []string{"", "1", "25"}[seed%3], []string{"", "15"}[seed%2], heldEntries{}
		want := p.durable(10).Values(nil, prefix, from, math.MaxInt)
		c := p.m.OpenCursor(p.durable(10), prefix, from, held)
		var got []Value
		at := ""
		for round := 0; ; round++ {
			switch most := 1 + p.rnd.IntN(8); {
			case round == 10 && seed%5 == 0:
				p.both(AppendPurge(nil, &statepb.Purge{Store: 1}))
				clear(p.truth)
			case most <= 2:
				p.remove(slices.Compact(slices.Sorted(slices.Values(p.keys())))...)
			default:
				p.put(p.keys()...)
			}
			most := 1 + p.rnd.IntN(8)
			page, next := c.Page(at, most)
			if len(page) > 2*most || !c.Valid() {
				t.Fatalf("seed %d: a page of %d has %d keys; valid: %t", seed, most, len(page), c.Valid())
			}
			for _, v := range page {
				if held[v.Batch.Index] == 0 && !slices.Contains(p.live(), v.Batch.Index) {
					t.Fatalf("seed %d: the log may have freed the entry of %+v", seed, v)
				}
			}
			if got = append(got, page...); next == "" {
				break
			}
			if at = next; p.rnd.IntN(3) == 0 { // else the reader looks ahead
				c.Pass(next)
			}
		}
		if c.Close(); !slices.Equal(got, want) || len(held) > 0 || c.Valid() {
			t.Fatalf("seed %d: %d entries are still held; the keys are\n%v, want\n%v", seed, len(held), got, want)
		}
	}
}

func TestCursorResumesOnlyBeforeUnchangedKeys(t *testing.T) {
	p := newKeyPlayer(t, 0)
	p.put("a1", "a2", "a3", "b1")
	moment := p.m.stores[0].last()
	resumes := func(from string, want bool) {
		t.Helper()
		if c := p.m.ResumeCursor(p.durable(10), "a", from, heldEntries{}, moment); (c != nil) != want {
			t.Errorf("from %s: %v", from, c)
		}
	}
	p.put("a1", "b1")
	resumes("a1", false)
	resumes("a2", true)
	p.remove("a2")
	resumes("a2", false)
	resumes("a3", true)
	moment += 100
	resumes("a3", false)
}

func TestCursorEndsAtItsLimitAndWithItsState(t *testing.T) {
	testtier.Long(t)
	p := newKeyPlayer(t, 0)
	keys := make([]string, 1001)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	p.put(keys...)
	held := heldEntries{}
	small := p.m.OpenCursor(p.durable(10), "77", "", held)
	cursors := make([]*Cursor, maxReplaced/1000)
	for i := range cursors {
		cursors[i] = p.m.OpenCursor(p.durable(10), "", "", held)
	}
	p.put(keys...)
	if open := slices.DeleteFunc(cursors, func(c *Cursor) bool { return !c.Valid() }); len(open) != maxReplaced/1000-1 || !small.Valid() {
		t.Errorf("%d large cursors are open; the small one: %t", len(open), small.Valid())
	}
	if p.m.Reset(); small.Valid() {
		t.Error("a cursor outlives the state")
	}
}
