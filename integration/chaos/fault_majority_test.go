package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
)

// lostMajority destroys the data of two of three services, so that the cluster begins a new epoch. The
// survivor is the leader, and has all that was confirmed. So all invariants still hold.
var lostMajority = fault{name: "lost-majority", kind: alone, notSites: true, do: func(u *turn) error {
	servers, standbys, err := u.trio()
	if err != nil {
		return err
	}
	survivor, first, second := servers[0], servers[1], servers[2]
	if err := u.arrangeOn(slices.Concat(servers, standbys)...); err != nil {
		return err
	}
	terms := map[string]uint64{}
	for _, part := range u.last.Load().Clusters {
		if err := u.leadFrom(survivor, part); err != nil {
			return err
		}
	}
	s, err := u.admin.StatusAt(u.call(), survivor.Client)
	if err != nil {
		return err
	}
	for _, part := range s.Clusters {
		if terms[part.Name] = part.Term; part.Leader != survivor.Name {
			return fmt.Errorf("%s leads %s", part.Leader, part.Name)
		}
	}
	u.say("%s survives %v", survivor.Name, names(servers[1:]))
	u.unsettles(newHistory)
	first.Pause()
	second.Pause()
	// The two may have elected a leader of their own just before. The survivor has heard of that by now.
	sleep(u.ctx, 500*time.Millisecond)
	s, err = u.admin.StatusAt(u.call(), survivor.Client)
	if err != nil || slices.ContainsFunc(s.Clusters, func(part client.ClusterStatus) bool { return part.Term != terms[part.Name] }) {
		first.Resume()
		second.Resume()
		return errors.Join(errors.New("the leader may have changed"), err)
	}
	if !slices.ContainsFunc(s.Clusters, func(part client.ClusterStatus) bool { return part.Durability != "memory" }) {
		u.cycle((*harness.Node).Kill, first, second)
		return nil
	}
	u.cycle(destroy, first, second)
	return u.forceQuorums()
}}

// forceQuorums forms the realm and all parts again that have lost their majority.
func (u *turn) forceQuorums() error {
	return u.await(func(ctx context.Context) error {
		asking, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		core, err := u.admin.CoreServers(asking)
		if err != nil || !majority(core.Servers, votes) {
			return errors.Join(errors.New("the realm has no majority"), u.forceRealm(ctx))
		}
		s, err := u.status(ctx)
		if err != nil {
			return err
		}
		for _, part := range s.Clusters {
			if !majority(part.Voters(), works) {
				forced, err := u.admin.ForceQuorum(ctx, request(part, s.Clusters), nil, true)
				u.say("force %s: %+v, %v", part.Name, forced, err)
				return errors.Join(fmt.Errorf("cluster %s has no majority", part.Name), err)
			}
		}
		return nil
	})
}

// forceRealm asks one server after the other, because only a core server forms the realm again.
func (u *turn) forceRealm(ctx context.Context) (err error) {
	for _, n := range u.fleet.Nodes {
		var c *client.Client
		if c, err = client.Connect(ctx, n.Client, u.security.options(time.Hour)...); err == nil {
			_, err = admin.New(c).ForceQuorum(ctx, "", nil, true)
			_ = c.Close(ctx) // it has nothing to flush
		}
		if u.say("force the realm at %s: %v", n.Name, err); err == nil {
			break
		}
	}
	return err
}

func majority[T any](members []T, counts func(T) bool) bool {
	return 2*len(slices.DeleteFunc(slices.Clone(members), counts)) < len(members)
}
