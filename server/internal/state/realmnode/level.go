package realmnode

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// Old data has a level below cluster.MinimumLevel. If servers served it as it is, each request would have to ask for the level.
//
// Invariant: a cluster serves clients only at the minimum level or above, and never has a higher level than its realm. The realm rises
// to the minimum by itself, because release 0.6 knows that level. It rises further only by perdure realm upgrade.
//
// Example: three servers start on directories of level 2. One of them raises the realm to level 4, and then each leader raises its cluster.

// newestBrings tells an operator what the newest level changes.
const newestBrings = "safe defaults: a limit refuses instead of deleting, a retention keeps its time, failed messages are kept, and each map is independent"

// riseAgain is the pause after an attempt to raise the realm to the minimum level.
const riseAgain = 500 * time.Millisecond

// riseTimeout ends an attempt, so that the next one looks for old servers again.
const riseTimeout = 2 * time.Second

// Rise raises the realm to the minimum level whenever it is below it, until ctx ends.
func (n *Node) Rise(ctx context.Context) {
	for {
		v, changed := n.Watch()
		var again <-chan time.Time
		if v != nil && v.Founded && v.Level < cluster.MinimumLevel {
			n.riseOnce(ctx, v)
			again = time.After(riseAgain)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

// riseOnce does not wait for a server that is down, because it may be gone for good. If it returns without knowing the level, only its own replicas wait.
func (n *Node) riseOnce(ctx context.Context, v *catalog.View) {
	if n.Process.ServerID() == 0 {
		return
	}
	// The majority comes first. Otherwise old servers could start after the check, and commit the rise.
	unconfirmed := n.Confirm(ctx)
	older := n.Peers.UpWithout(ctx, cluster.MinimumLevel, n.Everyone(v))
	before := n.older.Swap(&older)
	if len(older) > 0 {
		if before == nil || !slices.Equal(*before, older) {
			n.logger.Warn(n.BelowMinimum(v))
		}
		return
	}
	if unconfirmed != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, riseTimeout)
	defer cancel()
	if err := n.RaiseRealm(ctx, cluster.MinimumLevel, "this version"); err != nil {
		n.logger.Debug("the realm has not risen yet", "err", err)
	}
}

// BelowMinimum says why a realm does not have the minimum level yet, or returns "" if it has.
func (n *Node) BelowMinimum(v *catalog.View) string {
	if v.Level >= cluster.MinimumLevel {
		return ""
	}
	step := "that needs a majority of the core servers"
	if older := n.older.Load(); older != nil && len(*older) > 0 {
		step = "these servers are older than release 0.6, so upgrade or stop them: " + strings.Join(*older, ", ")
	}
	return fmt.Sprintf("server %s serves no clients until the realm has risen from level %d to %d; %s", n.Process.Name, v.Level, cluster.MinimumLevel, step)
}

// LevelFor returns the level of the realm, for a decision that needs some level. The operator may have upgraded the realm a moment ago.
func (n *Node) LevelFor(ctx context.Context, needed uint32) uint32 {
	if uint32(n.View().Level) < needed {
		_ = n.Confirm(ctx) // without a majority, the view decides
	}
	return uint32(n.View().Level)
}

// RefusesLevel returns an error if the realm does not have a level, or the minimum level. what names the thing that needs it.
func (n *Node) RefusesLevel(ctx context.Context, level uint32, what string) *fault.Fault {
	have := n.LevelFor(ctx, max(level, cluster.MinimumLevel))
	if why := n.BelowMinimum(n.View()); why != "" {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s", why)
	}
	if have < level {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
			"%s needs level %d, which waits for perdure realm upgrade; that command closes the way back to release 0.6", what, level)
	}
	return nil
}

// LevelWaits says what the realm lacks at its level, and how it gets that. held is the lowest level that comes only by
// an operator's upgrade. At the newest level, it returns "" and 0.
func (n *Node) LevelWaits(v *catalog.View) (text string, held uint32) {
	if v.Level == catalog.NewestLevel {
		return "", 0
	}
	upgrade := fmt.Sprintf("level %d waits for perdure realm upgrade; it brings %s", cluster.NewestLevel, newestBrings)
	return cmp.Or(n.BelowMinimum(v), upgrade), cluster.MinimumLevel + 1
}

// RaiseRealm raises the level of the realm group. The caller has checked that the servers know it.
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
	level := n.Peers.Level
	for _, c := range n.Listed {
		if c.Name == n.Process.Name {
			continue
		}
		offered, err := n.Peers.OfferedLevel(ctx, c.Addr)
		if err != nil {
			return 0, fmt.Errorf("core server %s at %s has not said which release it runs: %w", c.Name, c.Addr, err)
		}
		if offered < cluster.MinimumLevel {
			return 0, fmt.Errorf("core server %s at %s is older than release 0.6; upgrade it", c.Name, c.Addr)
		}
		level = min(level, offered)
	}
	return catalog.Level(level), nil
}
