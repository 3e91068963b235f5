package message

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// matcher makes a matcher whose terms collide often with gen's messages.
func (g gen) matcher(t testing.TB) *Matcher {
	if g.IntN(8) == 0 {
		return nil
	}
	return mustMatcher(t, g.matcherText())
}

func (g gen) matcherText() string {
	var members []string
	for _, n := range g.Perm(5)[:g.IntN(3)+g.IntN(2)] {
		value := g.oneOf("0", "1", `"a"`, `"a.b"`, "true", "false", `{"exists":true}`, `{"exists":false}`)
		switch g.IntN(5) {
		case 0:
			value = g.values()
		case 1, 2, 3:
			value = g.operators(true)
		}
		members = append(members, fmt.Sprintf(`"n%d":%s`, n, value))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func (g gen) oneOf(texts ...string) string { return texts[g.IntN(len(texts))] }

func (g gen) values() string {
	var list []string
	for range 1 + g.IntN(4) {
		list = append(list, g.oneOf("0", "1", "1.0", "1.5", "-0.5", "9007199254740993", "1e19", `"a"`, `"a.b"`, `"*"`, "true", "false"))
	}
	return "[" + strings.Join(list, ",") + "]"
}

func (g gen) operators(mayNegate bool) string {
	all := []string{
		`"is":` + g.values(),
		fmt.Sprintf(`"like":[%q,%q]`, g.pattern(), g.pattern()),
		`"min":` + g.oneOf("-1e19", "-0.5", "0", "0.5", "1"),
		`"max":` + g.oneOf("1", "1.5", "9007199254740992.0", "1e19"),
	}
	if mayNegate {
		all = append(all, `"not":`+g.oneOf(g.values(), g.operators(false)))
	}
	g.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return "{" + strings.Join(all[:1+g.IntN(4)/3], ",") + "}"
}

func (g gen) pattern() string {
	pattern := g.oneOf("a", "b", "*", ">")
	for range g.IntN(3) {
		pattern = g.oneOf("a.", "b.", "*.") + pattern
	}
	return pattern
}

// flat makes a message that such matchers may match.
func (g gen) flat() *Message {
	others := []Value{
		Int(0), Int(1), Int(-1), Int(1<<53 + 1), Int(math.MinInt64), Int(math.MaxInt64), Bool(true), Bool(false), Bytes([]byte("a")),
		Float(1), Float(1.5), Float(-0.5), Float(1 << 53), Float(1e19), Float(math.Inf(-1)), Float(math.NaN()),
	}
	m := &Message{}
	for n := range 5 {
		name := fmt.Sprintf("n%d", n)
		switch g.IntN(5) {
		case 0, 1:
			m.Set(name, others[g.IntN(len(others))])
		case 2, 3:
			m.SetString(name, g.oneOf("", "", "a.", "b.", "a.b.", "c.a.b.")+g.oneOf("a", "a", "b", "b", "c", "", "*"))
		}
	}
	return m
}

// TestIndexAgainstNaiveMatching adds, replaces and removes matchers at random,
// and after each step compares the index with asking each matcher.
func TestIndexAgainstNaiveMatching(t *testing.T) {
	var search Search // kept, to see that nothing of an earlier batch stays
	for seed := range uint64(12) {
		g := newGen(seed)
		var x Index
		model := map[uint64]*Matcher{}
		hits := 0
		for range 120 {
			key := g.Uint64N(60)
			if g.IntN(3) == 0 {
				_, had := model[key]
				if x.Remove(key) != had {
					t.Fatalf("seed %d: removing %d", seed, key)
				}
				delete(model, key)
			} else {
				m := g.matcher(t)
				x.Add(key, m)
				model[key] = m
			}
			if x.Len() != len(model) {
				t.Fatalf("seed %d: %d matchers, want %d", seed, x.Len(), len(model))
			}
			b := encode(t, Options{}, g.flat(), g.flat(), &Message{})
			search.Start(&x, b)
			for i := range b.Count() {
				want := []uint64{1 << 60}
				for key, m := range model {
					if m.Match(b, i) {
						want = append(want, key)
					}
				}
				slices.Sort(want[1:])
				hits += len(want) - 1
				if got := search.Match(i, []uint64{1 << 60}); !slices.Equal(got, want) {
					t.Fatalf("seed %d: found %v, want %v", seed, got, want)
				}
			}
		}
		if hits == 0 {
			t.Fatalf("seed %d: nothing ever matched", seed)
		}
	}
}

func TestIndexForgetsEverything(t *testing.T) {
	g := newGen(9)
	var x Index
	for key := range uint64(500) {
		x.Add(key, g.matcher(t))
	}
	for key := range uint64(500) {
		x.Remove(key)
	}
	if len(x.byKey)+len(x.fields)+len(x.always)+len(x.absent.candidates) != 0 {
		t.Fatalf("%d keys, %d fields, %d always, %d absent are left", len(x.byKey), len(x.fields), len(x.always), len(x.absent.candidates))
	}
}

func TestMatchersOfEverything(t *testing.T) {
	var x Index
	if x.Remove(1) || x.Len() != 0 {
		t.Fatal("the zero Index is not empty")
	}
	b := encode(t, Options{}, &Message{})
	x.Add(9, nil)
	x.Add(3, &Matcher{})
	x.Add(5, mustMatcher(t, `{"a":1}`))
	if got := matching(&x, b, 0); !slices.Equal(got, []uint64{3, 9}) || x.Len() != 3 {
		t.Fatalf("%v of %d match", got, x.Len())
	}
	x.Add(5, nil)
	if got := matching(&x, b, 0); !slices.Equal(got, []uint64{3, 5, 9}) || x.Len() != 3 {
		t.Fatalf("%v of %d match", got, x.Len())
	}
}

// matching returns the keys of the matchers that match message i of b.
func matching(x *Index, b Batch, i int) []uint64 {
	var s Search
	s.Start(x, b)
	defer s.End()
	return s.Match(i, nil)
}

// After End, a Search refers neither to the batch, which may be large, nor to the
// index.
func TestSearchKeepsNoBatch(t *testing.T) {
	var x Index
	x.Add(1, mustMatcher(t, `{"n":1}`))
	var s Search
	s.Start(&x, encode(t, Options{}, new(Message).SetInt("n", 1)))
	if got := s.Match(0, nil); !slices.Equal(got, []uint64{1}) {
		t.Fatalf("%v match", got)
	}
	s.End()
	if s.index != nil || s.batch.raw != nil || s.batch.head != nil || s.batch.body != nil || s.batch.dict.names != 0 {
		t.Errorf("kept %+v", s)
	}
	for _, f := range s.files[:cap(s.files)] {
		if f != nil {
			t.Error("a part of the index is kept")
		}
	}
}

// TestIndexFilesUnderWhatTellsApart: all matchers have the same value for one field,
// and different values for another. The index must file them under the other field.
// Otherwise each search would have to check all of them.
func TestIndexFilesUnderWhatTellsApart(t *testing.T) {
	var x Index
	for part := range uint64(1000) {
		x.Add(part, mustMatcher(t, fmt.Sprintf(`{"all":"same","part":%d}`, part)))
	}
	longest := 0
	for _, f := range x.fields {
		for _, list := range f.texts.lists {
			longest = max(longest, len(list.candidates))
		}
		for _, list := range f.nums.lists {
			longest = max(longest, len(list.candidates))
		}
	}
	if longest > 2 {
		t.Fatalf("%d matchers are filed under one value", longest)
	}
}
