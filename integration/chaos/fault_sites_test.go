package chaos

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
)

// switchSite switches one cluster to its standby site, or all clusters and the realm.
var switchSite = fault{name: "switch", kind: operation, routine: true, early: true, onlySites: true, do: func(u *turn) error {
	s, err := u.admin.Sites(u.call())
	if err != nil || len(s.Clusters) == 0 {
		return errors.Join(errors.New("the sites are not known"), err)
	}
	c := pick(u.rng, s.Clusters)
	which := pick(u.rng, []string{"", c.Cluster})
	u.say("%q to %s", which, c.Standby)
	return failure(u.admin.SwitchSite(u.call(), c.Standby, which))
}}

// releaseSite releases a site, whether that is reachable or not. The clusters must become protected again by themselves.
var releaseSite = fault{name: "release", kind: operation, onlySites: true, do: func(u *turn) error {
	part := u.partOf("witness")
	if u.sites != "sync" || part.Sites == nil {
		return errNotNow
	}
	u.say("%s", part.Sites.Standby)
	return failure(u.admin.ReleaseSite(u.call(), part.Sites.Standby, ""))
}}

// cutWAN separates the sites, in both directions or in one. Clients reach all servers.
var cutWAN = fault{name: "cut-wan", kind: crash, onlySites: true, do: func(u *turn) error {
	one, other := u.bothSites()
	u.separate(one.servers, other.servers, pick(u.rng, directions))
	u.lasts(10 * time.Second)
	return nil
}}

// wanDown cuts the standby site off, and the actors must make progress without it. With standby: sync, a cluster
// confirms nothing before the operator has released that site.
var wanDown = fault{name: "wan-down", kind: alone, onlySites: true, do: func(u *turn) error {
	active, standby := u.bothSites()
	if err := u.activate(active, active); err != nil {
		return err
	}
	c, err := u.connectIn(active)
	if err != nil {
		return err
	}
	p, err := c.Publisher(u.call(), "witness", client.WithRetry(client.RetryForever))
	if err != nil {
		return err
	}
	u.separate(active.servers, standby.servers, bothWays)
	if u.sites == "sync" {
		outcome := make(chan error, 1)
		go func() { outcome <- u.testify(u.ctx, u.witness, p, 1) }()
		if u.lasts(8 * time.Second); len(outcome) > 0 {
			u.violate(gateHolds, "a publish ends without site %s, with the error %v", standby.name, <-outcome)
		}
		if err := u.await(func(ctx context.Context) error { return failure(admin.New(c).ReleaseSite(ctx, standby.name, "")) }); err != nil {
			u.violate(progress, "the release of site %s fails: %v", standby.name, err)
			return err
		}
	}
	u.continues()
	return nil
}}

// lostSite loses a site under standby: sync, promotes the other one, lets the old one return, and switches back. That
// loses nothing, so all invariants still hold. A run with async standbys changes the definition for this time.
var lostSite = fault{name: "lost-site", kind: alone, early: true, onlySites: true, do: func(u *turn) error {
	lost, kept := u.bothSites()
	if err := u.activate(lost, pick(u.rng, []site{lost, lost, kept})); err != nil {
		return err
	}
	if err := u.setStandby("sync"); err != nil {
		return err
	}
	u.unsettles(newHistory)
	u.cutsOff()
	back := u.lose(lost, kept, pick(u.rng, []loss{killed, killed, frozen, isolated}))
	u.lasts(3 * time.Second)
	err := u.promote(kept, lost)
	if err == nil {
		// AMQP clients do not find the promoted site by themselves. The operator keeps them away from the other, but late.
		u.lasts(20 * time.Second)
		u.hazards.shunned.Store(&lost)
		u.continues()
		u.hazards.shunned.Store(nil)
	}
	if back(); err != nil || !u.recovers() {
		return err
	}
	return errors.Join(u.activate(lost, lost), u.setStandby(u.sites))
}}

// loss is how a site is lost.
type loss string

const (
	killed   loss = "killed"
	frozen   loss = "frozen"
	isolated loss = "cut off from the other site, but not from the clients"
)

// lose lets a site fail, and returns the function that brings it back.
func (u *turn) lose(lost, kept site, how loss) (back func()) {
	u.say("site %s is %s", lost.name, how)
	mend, each := u.links.Separate(lost.servers, kept.servers), func(f func(*harness.Node)) {
		for _, n := range lost.servers {
			f(n)
		}
	}
	switch how {
	case killed:
		each(func(n *harness.Node) {
			if n == u.spared {
				n.Pause()
			} else {
				n.Kill()
			}
		})
	case frozen:
		each((*harness.Node).Pause)
	case isolated:
	}
	return func() {
		u.say("site %s returns", lost.name)
		mend()
		each((*harness.Node).Resume)
		u.start(slices.DeleteFunc(slices.Clone(lost.servers), (*harness.Node).Running)...)
	}
}
