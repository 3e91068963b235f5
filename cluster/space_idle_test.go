package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/cluster"
)

func TestIdleFollowerFreesItsLogInMemory(t *testing.T) {
	s := newTwoSites(t, 1<<20)
	i := (slices.Index(s.nodes, s.leader()) + 1) % 3
	n := s.nodes[i]
	s.stop(i)
	n.divisor = 1024
	s.start(i)
	n.SetRetention(cluster.Retention{Leader: 1 << 30, Follower: 1 << 30, Grain: 1, Unheard: 10 * time.Second})
	for range 40 {
		s.publish(1, 4<<10)
		s.run(20 * time.Millisecond)
	}
	s.run(5 * time.Second)
	before := n.kept()
	n.space = cluster.SpaceShort
	s.turn(i) // a short server gives each group a turn, when it estimates the stores
	s.run(time.Second)
	if after := n.kept(); after > before/2 {
		t.Errorf("the follower keeps %d of %d bytes", after, before)
	}
}
