package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// weightZero gives weight 0 to the leader, and to no other service. That lasts through the next faults. The realm
// has healed only if that service does not lead.
var weightZero = fault{name: "weight-zero", kind: operation, routine: true, do: func(u *turn) error {
	leader := u.partOf("witness").Leader
	return u.edit(u.call(), func(c *realm.Cluster) error {
		u.say("%s", leader)
		setWeightZero(c, leader)
		return nil
	})
}}

func setWeightZero(c *realm.Cluster, server string) {
	for i := range c.Services {
		s := &c.Services[i]
		if s.NoLead, s.Weight = s.Server == server && !s.Reader, 10; s.NoLead {
			s.Weight = 0
		}
	}
}

// onlyAtWeightZero kills the leader when only the voter with weight 0 has its newest messages. That voter must pass
// them to the third one, which then leads. An operator cannot make it the leader.
var onlyAtWeightZero = fault{name: "only-at-weight-zero", kind: alone, notSites: true, do: func(u *turn) error {
	servers, standbys, err := u.trio()
	if err != nil {
		return err
	}
	leader, behind, zero := servers[0], servers[1], servers[2]
	if err := u.arrange(func(c *realm.Cluster) error {
		place(c, slices.Concat(servers, standbys)...)
		setWeightZero(c, zero.Name)
		return nil
	}); err != nil {
		return err
	}
	part := u.partOf("witness")
	i := slices.IndexFunc(part.Services, func(s client.ServiceStatus) bool { return s.Server == zero.Name })
	if _, err := u.admin.LeadCluster(u.call(), request(part, u.last.Load().Clusters), part.Services[i].Name); err == nil {
		u.violate(neverLeads, "an operator makes %s the leader, which has weight 0", zero.Name)
	}
	p, err := u.cast.auditor.Publisher(u.call(), "witness")
	if err != nil {
		return err
	}
	defer p.Close(u.call())
	if err := u.leadFrom(leader, part); err != nil {
		return err
	}
	u.separate([]*harness.Node{leader}, []*harness.Node{behind}, bothWays)
	if err := u.testify(u.call(), u.witness, p, 100); err != nil {
		return err
	}
	u.say("%s is killed, and %s has weight 0", leader.Name, zero.Name)
	leader.Kill()
	defer u.start(leader)
	if err := u.await(func(context.Context) error {
		if now := u.partOf("witness").Leader; now != behind.Name {
			return fmt.Errorf("%s leads", now)
		}
		return nil
	}); err != nil {
		u.violate(neverLeads, "%s does not take over from %s: %v", behind.Name, zero.Name, err)
		return errors.New("the leader has weight 0")
	}
	u.links.Heal() // the new leader learns that the old one has ended
	u.cut = false
	u.continues()
	return nil
}}
