package chaos

import (
	"slices"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// partition separates one or two servers from the others, in both directions or in one. Clients reach all.
var partition = fault{name: "partition", kind: crash, do: func(u *turn) error {
	servers, few := u.victims(), 1+u.rng.IntN(2)
	u.separate(servers[:few], servers[few:], pick(u.rng, directions))
	u.lasts(7 * time.Second) // servers close silent connections after 5 s
	return nil
}}

// brokenLink separates two servers from each other.
var brokenLink = fault{name: "broken-link", kind: crash, do: func(u *turn) error {
	a := u.victims()[0]
	b := slices.DeleteFunc(u.victims(), func(n *harness.Node) bool { return n == a })[0]
	u.separate([]*harness.Node{a}, []*harness.Node{b}, pick(u.rng, directions))
	u.lasts(10 * time.Second)
	return nil
}}

type direction string

const (
	bothWays direction = "to and from"
	outward  direction = "to"
	inward   direction = "from"
)

var directions = []direction{bothWays, bothWays, outward, inward}

// separate cuts the ways between two sets of servers, until the turn ends.
func (u *turn) separate(some, others []*harness.Node, d direction) {
	u.cutsOff()
	u.cut = true
	u.say("%v has no way %s %v", names(some), d, names(others))
	for _, a := range some {
		for _, b := range others {
			if d != inward {
				u.undo = append(u.undo, u.links.Cut(a, b))
			}
			if d != outward {
				u.undo = append(u.undo, u.links.Cut(b, a))
			}
		}
	}
}

// others returns all servers but these.
func (r *run) others(not ...*harness.Node) []*harness.Node {
	return slices.DeleteFunc(slices.Clone(r.fleet.Nodes), func(n *harness.Node) bool { return slices.Contains(not, n) })
}
