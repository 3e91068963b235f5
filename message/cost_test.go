package message

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// joined returns n texts with commas between them.
func joined(n int, text func(int) string) string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = text(i)
	}
	return strings.Join(texts, ",")
}

// numbered returns the texts of a format with one number.
func numbered(format string) func(int) string {
	return func(i int) string { return fmt.Sprintf(format, i) }
}

// negated returns a matcher with one shared member, and with 60 members that exclude 64 patterns each.
func negated(shared string) func(int) string {
	return func(d int) string {
		patterns := joined(64, func(k int) string { return fmt.Sprintf(`"*.*.*.*.%d%d"`, k, d%10) })
		return "{" + shared + "," + joined(60, numbered(`"f%d":{"not":{"like":[`+patterns+`]}}`)) + "}"
	}
}

// branching returns patterns that all follow the subject a.a.a... for 15 parts, each on a path of its own.
func branching(d int) string {
	return `{"s":{"like":"` + strings.NewReplacer("0", "a.", "1", "*.").Replace(fmt.Sprintf("%015b", d)) + `z"}}`
}

func longPatterns(d int) string {
	return `{"s":{"like":[` + joined(64, func(k int) string { return fmt.Sprintf(`"%d-%d%s"`, d, k, strings.Repeat(".a", 15)) }) + `]}}`
}

// fill adds at most so many matchers, and stops before the first one that exceeds the budget.
func fill(t testing.TB, most int, matcher func(int) string) *Index {
	x := &Index{}
	for d := range most {
		m := mustMatcher(t, matcher(d))
		if x.CostWith(m).Excess() != "" {
			break
		}
		x.Add(uint64(d), m)
	}
	return x
}

func TestWhatFitsTheBudget(t *testing.T) {
	const all = 10_000
	for name, c := range map[string]struct {
		matcher func(int) string
		fit     int
	}{
		"own values":                    {numbered(`{"id":%d}`), all},
		"own values beside a shared":    {numbered(`{"a":"sale","id":"c%d","n":{"min":1}}`), all},
		"own subjects":                  {numbered(`{"subject":{"like":"orders.*.%d.>"}}`), all},
		"own fields":                    {numbered(`{"f%d":1}`), all},
		"one value":                     {func(int) string { return `{"kind":"sale"}` }, 5000},
		"ranges":                        {numbered(`{"n":{"min":%d}}`), 1250},
		"absent fields":                 {numbered(`{"f%d":false}`), 1666},
		"ranges behind one value":       {numbered(`{"kind":"sale","n":{"min":%d}}`), 1000},
		"not behind one value":          {negated(`"kind":"sale"`), 7},
		"not behind every subject":      {negated(`"kind":{"like":">"}`), 7},
		"not behind a value of a list":  {func(d int) string { return negated(fmt.Sprintf(`"kind":["sale",%d]`, d))(d) }, 7},
		"not behind fields of each own": {func(d int) string { return negated(fmt.Sprintf(`"kind%d":1`, d))(d) }, 7},
		"long patterns":                 {longPatterns, 137},
	} {
		if x := fill(t, all, c.matcher); x.Len() != c.fit {
			t.Errorf("%s: %d matchers fit, want %d; they cost %+v", name, x.Len(), c.fit, x.Cost())
		}
	}
	if x := fill(t, all, branching); x.Len() > MaxMatchSteps/stepsOfNode {
		t.Errorf("%d patterns fit, although one subject visits them all", x.Len())
	}
}

// stepsFor counts the steps of the lists that a message reaches, without the index's tables.
func stepsFor(x *Index, b Batch, i int) (steps int) {
	for _, e := range x.byKey {
		if e.matcher.All() {
			continue
		}
		reaches := &Matcher{}
		if t := e.under; t != nil {
			filed := *t
			if !t.selective() {
				filed.op = opPresent
			} else if t.op == opCondition && t.cond.is != nil {
				filed.cond = &condition{is: t.cond.is}
			} else if t.op == opCondition {
				filed.cond = &condition{like: t.cond.like, set: t.cond.set}
			}
			reaches.terms = []term{filed}
		}
		if reaches.Match(b, i) {
			steps += e.cost().Steps
		}
	}
	return steps
}

func TestCostBoundsEveryMessage(t *testing.T) {
	for seed := range uint64(8) {
		g := newGen(seed)
		var x Index
		for range 300 {
			before, m := x.Cost(), g.matcher(t)
			with := x.CostWith(m)
			if x.Cost() != before {
				t.Fatalf("seed %d: a trial has changed the cost from %+v to %+v", seed, before, x.Cost())
			}
			if key := g.Uint64N(40); !x.Remove(key) {
				if x.Add(key, m); x.Cost() != with {
					t.Fatalf("seed %d: %v costs %+v, and %+v was foreseen", seed, m, x.Cost(), with)
				}
			}
			if steps := stepsFor(&x, encode(t, Options{}, g.flat()), 0); steps > x.Cost().Steps {
				t.Fatalf("seed %d: a message takes %d steps, and the cost is %+v", seed, steps, x.Cost())
			}
		}
		for key := range uint64(40) {
			x.Remove(key)
		}
		if x.Cost() != (Cost{}) {
			t.Errorf("seed %d: the empty index costs %+v", seed, x.Cost())
		}
	}
}

func TestCostKnowsTheMemory(t *testing.T) {
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	for name, c := range map[string]struct {
		count   int
		matcher func(int) string
	}{
		"values":        {10_000, numbered(`{"id":"c%d"}`)},
		"fields":        {10_000, numbered(`{"f%d":"x"}`)},
		"subjects":      {10_000, numbered(`{"subject":{"like":"orders.%d.*.new"}}`)},
		"lists":         {500, func(d int) string { return `{"id":[` + joined(64, numbered(fmt.Sprint(`"`, d, `-%d"`))) + `]}` }},
		"long patterns": {20, longPatterns},
		"not":           {20, func(d int) string { return negated(fmt.Sprintf(`"kind":%d`, d))(d) }},
	} {
		before := heap()
		x, texts := fill(t, c.count, c.matcher), make([]string, c.count)
		for d, e := range x.byKey {
			texts[d] = e.matcher.String()
		}
		used := heap() - before
		if cost := x.Cost().Bytes; cost < used*2/3 || cost > used*2 {
			t.Errorf("%s: the cost is %d bytes, and the heap has grown by %d", name, cost, used)
		}
		runtime.KeepAlive(texts)
	}
}

func TestListsOfPatternsAndValues(t *testing.T) {
	g := newGen(1)
	for range 2000 {
		patterns, values := make([]string, 1+g.IntN(MaxMatcherValues)>>g.IntN(6)), make([]string, 1+g.IntN(MaxMatcherValues))
		subject := strings.NewReplacer("*", g.oneOf("a", "ab", "c", "*"), ">", g.oneOf("b", "a.b", "")).Replace(g.oneOf("", "a.", "c.a.") + g.pattern())
		want, n, listed := false, g.IntN(100), false
		for i := range patterns {
			patterns[i] = g.oneOf("", "a.", "c.a.", "ab.") + g.pattern()
			want = want || MatchSubject(patterns[i], subject)
		}
		for i := range values {
			k, form := g.IntN(100), g.oneOf("%d", "%d.0", "%d.5", `"%d"`)
			values[i], listed = fmt.Sprintf(form, k), listed || k == n && (form == "%d" || form == "%d.0")
		}
		b := encode(t, Options{}, new(Message).SetString("s", subject).SetInt("n", int64(n)))
		if m := mustMatcher(t, `{"s":{"like":["`+strings.Join(patterns, `","`)+`"]}}`); m.Match(b, 0) != want {
			t.Fatalf("%v with %q: want %v", m, subject, want)
		}
		if m := mustMatcher(t, `{"n":[`+strings.Join(values, ",")+`]}`); m.Match(b, 0) != listed {
			t.Fatalf("%v with %d: want %v", m, n, listed)
		}
	}
}

// BenchmarkBudget fills the budget with matchers of one kind, and matches a message that reaches them all.
func BenchmarkBudget(b *testing.B) {
	plain := new(Message).SetString("kind", "sale").SetInt("n", 1<<20).SetString("s", strings.Repeat("a.", 15)+"a")
	wide := new(Message).SetString("kind", "sale").SetInt("n", 1<<20)
	for i := range 60 {
		plain.SetString(fmt.Sprint("f", i), "a.b.c.d.e")
	}
	for i := range 4000 {
		wide.SetString(fmt.Sprint("w", i), strings.Repeat("x", 200))
	}
	for _, c := range []struct {
		name    string
		matcher func(int) string
		message *Message
	}{
		{"value", func(int) string { return `{"kind":"sale"}` }, plain},
		{"range", numbered(`{"n":{"min":%d}}`), plain},
		{"range, 4000 fields", numbered(`{"n":{"min":%d}}`), wide},
		{"not values", func(int) string { return `{"kind":{"not":[` + joined(64, numbered(`"sal%d"`)) + `]}}` }, plain},
		{"not patterns", negated(`"kind":"sale"`), plain},
		{"branches", branching, plain},
	} {
		b.Run(c.name, func(b *testing.B) {
			var s Search
			var keys []uint64
			x := fill(b, MaxMatchSteps, c.matcher)
			s.Start(x, encode(b, Options{}, c.message))
			for b.Loop() {
				keys = s.Match(0, keys[:0])
			}
			b.ReportMetric(float64(x.Len()), "matchers")
		})
	}
}
