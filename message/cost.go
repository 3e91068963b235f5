package message

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// Cost is what the matchers of an Index cost. Both figures are estimates, which a later version may refine.
type Cost struct {
	// Steps bounds the work that one message can cause, beyond reading its fields once. A step takes a few nanoseconds.
	Steps int
	// Bytes is the memory of the matchers and of their index.
	Bytes int
}

// Plus returns the sum of two costs.
func (c Cost) Plus(o Cost) Cost { return Cost{Steps: c.Steps + o.Steps, Bytes: c.Bytes + o.Bytes} }

// Excess says how the matchers of a store exceed its budget, and what helps. It returns "" if they do not.
func (c Cost) Excess() string {
	switch {
	case c.Bytes > MaxStoreMatcherBytes:
		return memoryExcess(c.Bytes, MaxStoreMatcherBytes, "store")
	case c.Steps > MaxMatchSteps:
		return fmt.Sprintf("one message can take %d steps, and the budget of a store is %d; use fewer members and operators, "+
			"give each matcher a value or a pattern that few others have, delete durables, or spread them over more stores", c.Steps, MaxMatchSteps)
	}
	return ""
}

// ClusterExcess is Excess for the sum of the stores of a cluster. A message goes to one store, so only the memory adds up.
func (c Cost) ClusterExcess() string {
	if c.Bytes > maxClusterMatcherBytes {
		return memoryExcess(c.Bytes, maxClusterMatcherBytes, "cluster")
	}
	return ""
}

func memoryExcess(have, most int, of string) string {
	return fmt.Sprintf("they take %d MiB of memory, and the budget of a %s is %d MiB; use fewer and shorter patterns and lists, "+
		"delete durables, or spread them over more %[2]ss", (have+1<<20-1)>>20, of, most>>20)
}

// The steps of a search. docs/internals/matchers.md lists them, and BenchmarkBudget shows how long they take.
const (
	stepsOfHit     = 2 // a matcher that a message reaches
	stepsOfCheck   = 2 // its other members are checked
	stepsOfMember  = 2
	stepsOfRange   = 2
	stepsOfCompare = 2 // one probe of a binary search
	stepsOfPart    = 1 // of a pattern
	stepsOfNode    = 4 // of the index's tree of patterns
)

// The memory of the parts of an Index, with their share of the maps and slices that hold them.
const (
	bytesOfMatcher   = 192
	bytesOfMember    = 96
	bytesOfCondition = 128
	bytesOfValue     = 48 // in a list
	bytesOfPosition  = 64
	bytesOfWord      = 32
	bytesOfCandidate = 32
	bytesOfKey       = 96 // of a map
	bytesOfMap       = 288
	bytesOfNode      = 192
	bytesOfField     = 768
)

// checkCost returns the steps of checking all members of m, and the memory of m with its canonical text.
func (m *Matcher) checkCost() Cost {
	c := Cost{Steps: stepsOfCheck, Bytes: bytesOfMatcher}
	for k := range m.terms {
		t := &m.terms[k]
		c = c.Plus(Cost{Steps: stepsOfMember, Bytes: bytesOfMember + 2*(len(t.name)+len(t.text))})
		for cond := t.cond; cond != nil; cond = cond.not {
			c = c.Plus(cond.cost())
		}
	}
	return c
}

// cost leaves out the operator not.
func (c *condition) cost() Cost {
	sum := Cost{Steps: stepsOfSearch(len(c.is)), Bytes: bytesOfCondition}
	if c.ranged() {
		sum.Steps += stepsOfRange
	}
	for _, v := range c.is {
		sum.Bytes += bytesOfValue + 2*len(v.text)
	}
	for _, pattern := range c.like {
		sum.Bytes += bytesOfValue + 2*len(pattern)
	}
	if len(c.like) == 1 {
		sum.Steps += stepsOfPart * (1 + strings.Count(c.like[0], "."))
	}
	for _, p := range c.set {
		sum = sum.Plus(Cost{Steps: stepsOfPart + stepsOfSearch(len(p.words)), Bytes: bytesOfPosition + bytesOfWord*len(p.words)})
	}
	return sum
}

func stepsOfSearch(n int) int { return stepsOfCompare * bits.Len(uint(n)) }

// peaks is a multiset of positive numbers that knows its highest ones. It keeps each number once, with a count.
// So its size is below the square root of twice their sum, however many there are.
type peaks []peak

type peak struct{ height, count int }

// change replaces one number by another. 0 stands for none.
func (p *peaks) change(from, to int) {
	if from != to {
		p.count(to, 1)
		p.count(from, -1)
	}
}

func (p *peaks) count(height, by int) {
	if height == 0 {
		return
	}
	at, found := slices.BinarySearchFunc(*p, height, func(x peak, height int) int { return cmp.Compare(height, x.height) })
	if !found {
		*p = slices.Insert(*p, at, peak{height: height})
	}
	if (*p)[at].count += by; (*p)[at].count == 0 {
		*p = slices.Delete(*p, at, at+1)
	}
}

// highest returns the sum of the n highest numbers.
func (p peaks) highest(n int) (sum int) {
	for i := 0; i < len(p) && n > 0; i++ {
		sum += min(n, p[i].count) * p[i].height
		n -= p[i].count
	}
	return sum
}
