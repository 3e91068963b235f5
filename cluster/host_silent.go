package cluster

import "slices"

// Silent says that the replicas of this group on a server do nothing, although that server sends keepalives.
// A quiet follower of such a leader campaigns. Replicas that are awake notice it by themselves.
func (g *Group) Silent(server uint64) {
	g.post(func(in *inbox) {
		if !slices.Contains(in.silent, server) {
			in.silent = append(in.silent, server)
		}
	})
}
