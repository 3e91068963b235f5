package realmnode

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// A level closes the way back to earlier releases. This file decides who may raise one, for the realm group and for
// all clusters: see docs/internals/upgrades.md.

// selfRising is the highest level that rises without an operator, because release 0.3.0 has promised that.
const selfRising = 1

// levelBrings tells an operator what each level changes, from level 1 on.
var levelBrings = [...]string{
	"leases, publish keys, links, sites, and corrections of delivery and of full stores",
	"delays and times to live that no wall clock affects, stamps that follow a corrected clock, and errors for unwanted messages",
	"256 priorities, RabbitMQ's defaults for new virtual hosts, and corrections of length limits and of full stores",
	"independent maps, compression, permissions by name, loads that keep the lineage, " +
		"and no marks of redelivery for messages that arrive while their durable has no subscriber",
	"safe defaults: a limit refuses instead of deleting, a retention keeps its time, failed messages are kept, and each map is independent",
}

// This fails to compile if a level has no text.
const _ = -uint(cluster.NewestLevel - len(levelBrings))

// awaited returns what must come before any group of a realm rises to a level, or "" if groups may rise now.
// holding are the servers that hold the level.
func awaited(realm catalog.Level, level uint32, holding []string) string {
	switch {
	case level <= uint32(realm):
		return ""
	case len(holding) > 0:
		return "perdure realm upgrade, because --hold-level is set on " + strings.Join(holding, ", ")
	case level > selfRising:
		return "perdure realm upgrade"
	}
	return ""
}

// LevelAwaits returns the operator's step for which a level waits, in words that follow "waits for". It
// returns "" if a group may rise to the level as soon as its members know it. It does not block.
func (n *Node) LevelAwaits(level uint32) string {
	v := n.View()
	return awaited(v.Level, level, n.Peers.Holding(v))
}

// confirmedAwaits is LevelAwaits for a decision that lasts. The operator may have upgraded the realm a moment ago.
func (n *Node) confirmedAwaits(ctx context.Context, level uint32) string {
	if n.LevelAwaits(level) != "" {
		_ = n.Confirm(ctx) // without a majority, the view decides
	}
	return n.LevelAwaits(level)
}

// LevelOfClusters returns the level to which an operator raises a single cluster: that of the realm, but at least the one that needs no upgrade of the realm.
func (n *Node) LevelOfClusters(ctx context.Context) uint32 {
	if n.View().Level < catalog.NewestLevel {
		_ = n.Confirm(ctx) // the operator may have upgraded the realm a moment ago; without a majority, the view decides
	}
	return max(uint32(n.View().Level), selfRising)
}

// RefusesLevel returns why a group on these servers may not rise to a level, or nil if it may. what names the thing
// that needs the level.
func (n *Node) RefusesLevel(ctx context.Context, level uint32, servers map[uint64]string, what string) *fault.Fault {
	step, asking := n.confirmedAwaits(ctx, level), ctx
	if step != "" { // the refusal is certain, and a client would give up its stream while a silent server is asked
		var cancel context.CancelFunc
		asking, cancel = context.WithTimeout(ctx, peers.AskTimeout/8)
		defer cancel()
	}
	if f := n.Peers.LackLevel(asking, level, servers, what); f != nil {
		return f
	}
	if step != "" {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%s needs level %d, which waits for %s; that command closes the way back to earlier releases",
			what, level, step)
	}
	return nil
}

// BarsLevel is RefusesLevel for a cluster that begins, or begins again. It returns the reason for a log, or "". A server
// that is down and has never answered does not count: it may be gone for good, and if it returns with an earlier release,
// only its own replica waits for the upgrade. If such a server is up, the error asks for patience.
func (n *Node) BarsLevel(ctx context.Context, level uint32, servers map[uint64]string) (why string, err error) {
	old, err := n.Peers.KnownOlder(ctx, peers.FeatureLevel(level), servers)
	switch {
	case err != nil:
		return "", err
	case len(old) > 0:
		return "these servers run an earlier release: " + strings.Join(old, ", "), nil
	}
	if step := n.confirmedAwaits(ctx, level); step != "" {
		return fmt.Sprintf("level %d waits for %s", level, step), nil
	}
	return "", nil
}

// HeldLevel returns the lowest level of this version that comes only by an operator's upgrade, or 0.
func (n *Node) HeldLevel(v *catalog.View) uint32 {
	for level := uint32(1); level <= cluster.NewestLevel; level++ {
		if awaited(v.Level, level, n.Peers.Holding(v)) != "" {
			return level
		}
	}
	return 0
}

// LevelWaits says what the realm lacks at its level, and how it gets that. It returns "" at the newest level.
func (n *Node) LevelWaits(v *catalog.View) string {
	var waits []string
	for level := uint32(v.Level) + 1; level <= cluster.NewestLevel; level++ {
		step := awaited(v.Level, level, n.Peers.Holding(v))
		if raised := n.Peers.RaisedOn(v); step == "" && len(raised) > 0 {
			waits = append(waits, fmt.Sprintf("level 1 has begun on %s, so the way back to 0.2.0 is closed, and --hold-level has no effect", strings.Join(raised, ", ")))
			continue
		}
		step = cmp.Or(step, "the first request that needs it, or for perdure realm upgrade")
		waits = append(waits, fmt.Sprintf("level %d waits for %s; it brings %s", level, step, levelBrings[level-1]))
	}
	return strings.Join(waits, "; ")
}

// ReachRealmLevel is route.Target.ReachLevel for the realm group. Any server may call it.
func (n *Node) ReachRealmLevel(ctx context.Context, level catalog.Level, what string) error {
	v := n.View()
	if v.Level >= level {
		return nil
	}
	if f := n.RefusesLevel(ctx, uint32(level), v.GroupServers(), what); f != nil {
		return f
	}
	return n.RaiseRealm(ctx, level, what)
}

// RaiseRealm raises the level of the realm group, also if it is held. The caller has checked that all core servers know it.
func (n *Node) RaiseRealm(ctx context.Context, level catalog.Level, what string) error {
	if n.View().Level >= level {
		return nil
	}
	if _, err := n.Submit(ctx, raise(level), true); err != nil {
		return fmt.Errorf("raise the level of the realm: %w", err)
	}
	n.Process.NoteRaised("", uint32(level), what)
	return nil
}

// raise returns the command that raises the level of the realm group.
func raise(level catalog.Level) []byte {
	c := catalog.Raise{To: level}
	_, _ = rand.Read(c.Secret[:]) // never fails
	return c.Encode()
}

// foundersLevel returns the newest level that all founders of a realm offer. They were all up a moment ago. The
// founding waits for a silent one, so that no accident decides the level.
func (n *Node) foundersLevel(ctx context.Context) (catalog.Level, error) {
	level := uint32(catalog.NewestLevel)
	for _, c := range n.Listed {
		address := c.Addr
		if c.Name == n.Process.Name {
			address = ""
		}
		offered, err := n.Peers.OfferedLevel(ctx, address)
		if err != nil {
			return 0, fmt.Errorf("core server %s at %s has not said which release it runs: %w", c.Name, c.Addr, err)
		}
		level = min(level, offered)
	}
	return catalog.Level(level), nil
}
