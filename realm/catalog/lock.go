package catalog

import (
	"cmp"
	"fmt"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// An owner can lock the realm for a while, to edit the definition in peace. Until the lock
// expires, commands of others that change the definition or the core servers are refused. The
// time is that of the log, so every replica agrees on it.
//
// Commands of the kinds that existed before the lock do not respect it, because a command never
// changes its effect. So the leader of the realm group wraps them with [Guarded] while there is a
// lock.

// The bounds of a lease.
const (
	MinLease = time.Second
	MaxLease = 30 * 24 * time.Hour
)

// Lock is the edit lock of a realm.
type Lock struct {
	Owner   string
	Since   int64 // cluster time, ns since 1970
	Expires int64 // likewise
}

// Held reports whether the lock is held at a moment of cluster time.
func (l *Lock) Held(stamp int64) bool { return l != nil && stamp < l.Expires }

func (l *Lock) String() string {
	return fmt.Sprintf("%s has locked the realm until %s", l.Owner, time.Unix(0, l.Expires).UTC().Format(time.RFC3339))
}

// SetLock takes the edit lock, or extends that of the same owner. Without Lease it ends the lock.
// Repeating it is harmless.
type SetLock struct {
	Owner string
	Lease time.Duration
	Steal bool // also if another owner holds the lock
}

// Encode returns the command for the log.
func (c SetLock) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Lock{Lock: &statepb.CatalogLock{Owner: c.Owner, Lease: int64(c.Lease), Steal: c.Steal}}})
}

// Guarded makes a command that changes the realm respect the edit lock. It returns other commands
// unchanged, and those that are guarded already.
func Guarded(command []byte, owner string, ignore bool) []byte {
	c, err := decode(command)
	if err != nil || !guardable(c) {
		return command
	}
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Guarded{Guarded: &statepb.CatalogGuarded{Command: c, Owner: owner, IgnoreLock: ignore}}})
}

// guardable reports whether the edit lock protects what a command changes.
func guardable(c *statepb.CatalogCommand) bool {
	switch c.GetCommand().(type) {
	case *statepb.CatalogCommand_Apply, *statepb.CatalogCommand_Resize, *statepb.CatalogCommand_Extended, *statepb.CatalogCommand_ChangeCore,
		*statepb.CatalogCommand_SwitchSite:
		return true
	}
	return false
}

func (m *Machine) guarded(c *statepb.CatalogGuarded, stamp int64) Result {
	if lock := lockOf(m.meta.GetLock()); lock.Held(stamp) && lock.Owner != c.GetOwner() && !c.GetIgnoreLock() && !m.isNewest(c.GetCommand()) {
		r := m.result(Locked, lock.String())
		r.Owner = lock.Owner
		return r
	}
	switch c := c.GetCommand().GetCommand().(type) {
	case *statepb.CatalogCommand_Apply:
		return m.define(c.Apply, stamp, false)
	case *statepb.CatalogCommand_Resize:
		return m.define(c.Resize, stamp, true)
	case *statepb.CatalogCommand_Extended:
		return m.define(c.Extended, stamp, true)
	case *statepb.CatalogCommand_ChangeCore:
		return m.changeCore(c.ChangeCore)
	case *statepb.CatalogCommand_SwitchSite:
		return m.switchSite(c.SwitchSite, stamp)
	case *statepb.CatalogCommand_RemoveServer:
		return m.removeServer(c.RemoveServer.GetName())
	}
	return m.result(Refused, "the command does not change the realm, so the edit lock does not concern it")
}

// isNewest reports whether a command applies the newest document again, because the answer was
// lost. That changes nothing.
func (m *Machine) isNewest(c *statepb.CatalogCommand) bool {
	document := cmp.Or(c.GetApply(), c.GetResize(), c.GetExtended()).GetDocument()
	n := len(m.revisions)
	return n > 0 && len(document) > 0 && string(m.revisions[n-1].Document) == string(document)
}

func (m *Machine) setLock(c *statepb.CatalogLock, stamp int64) Result {
	lease := time.Duration(c.GetLease())
	switch held := lockOf(m.meta.GetLock()); {
	case held.Held(stamp) && held.Owner != c.GetOwner() && !c.GetSteal():
		r := m.result(Locked, held.String())
		r.Owner = held.Owner
		return r
	case lease == 0:
		m.meta.Lock = nil
	case lease < MinLease || lease > MaxLease:
		return m.result(Refused, fmt.Sprintf("the realm cannot be locked for %v; give from %v to %v", lease, MinLease, MaxLease))
	case realm.ValidName(c.GetOwner()) != nil:
		return m.result(Refused, fmt.Sprintf("owner %q of the lock: %v", c.GetOwner(), realm.ValidName(c.GetOwner())))
	default:
		since := stamp
		if held.Held(stamp) && held.Owner == c.GetOwner() {
			since = held.Since
		}
		m.meta.Lock = &statepb.CatalogLocked{Owner: c.GetOwner(), Since: since, Expires: stamp + int64(lease)}
	}
	m.meta.LockRevision++
	m.putMeta()
	r := m.result(OK, "")
	r.Lock = lockOf(m.meta.GetLock())
	return r
}

// lockOf returns the lock of a page, or nil.
func lockOf(p *statepb.CatalogLocked) *Lock {
	if p == nil {
		return nil
	}
	return &Lock{Owner: p.GetOwner(), Since: p.GetSince(), Expires: p.GetExpires()}
}
