package link

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// A backup holds links still while it copies their clusters. Unlike the pause of an operator, a hold is only in the memory of
// each server, and ends unless its holder repeats it. So a backup that dies leaves no link paused.

const (
	// holdFor is how long a hold lasts. The protocol promises it.
	holdFor = 30 * time.Second
	// maxHolds bounds the holders of one server.
	maxHolds = 64
)

// holds has the holds of this server.
type holds struct {
	sync.RWMutex
	byHolder map[uint64]*hold
}

type hold struct {
	links []string // sorted
	end   *time.Timer
}

// HoldLinks implements perdurepb.AdminServer.
func (l *Links) HoldLinks(ctx context.Context, m *perdurepb.HoldLinksRequest) (*perdurepb.HoldLinksResponse, error) {
	v := l.Realm.View()
	links := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(m.GetLinks()))), func(name string) bool { return v == nil || v.Link(name) == nil })
	before, ok := l.holds.set(m.GetHolder(), links, func() { l.changed(links, nil, ", which has died or stands still") })
	if !ok {
		return nil, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "%d backups hold links on server %s already; wait until one has ended", maxHolds, l.Process.Name)
	}
	if !slices.Equal(before, links) {
		if l.changed(before, links, guard.By(ctx)); len(links) > 0 {
			l.Guard.RecordAction(guard.CallerOf(ctx), "HoldLinks", "links "+strings.Join(links, ", "), nil)
		}
	}
	return &perdurepb.HoldLinksResponse{Server: l.Process.Name}, nil
}

// set replaces the links of a holder, and returns the earlier ones. If the new hold lapses, it calls lapsed. It fails at maxHolds.
func (all *holds) set(holder uint64, links []string, lapsed func()) (before []string, ok bool) {
	all.Lock()
	defer all.Unlock()
	if h := all.byHolder[holder]; h != nil {
		h.end.Stop()
		delete(all.byHolder, holder)
		before = h.links
	}
	if len(links) == 0 || len(all.byHolder) >= maxHolds {
		return before, len(links) == 0
	}
	h := &hold{links: links}
	all.byHolder[holder], h.end = h, time.AfterFunc(holdFor, func() {
		all.Lock()
		current := all.byHolder[holder] == h // the holder may just have replaced it
		if current {
			delete(all.byHolder, holder)
		}
		if all.Unlock(); current {
			lapsed()
		}
	})
	return before, true
}

// changed wakes the pairs after a hold has changed, and adds an event for each link that this server sends. whose describes the backup.
func (l *Links) changed(before, now []string, whose string) {
	l.Process.Logger.Info("a backup has paused or resumed links", "before", before, "links", now)
	v, told := l.Realm.View(), map[string]bool{}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.sources {
		for _, p := range s.pairs {
			p.wake.Send()
			defined := v.Pair(p.from, p.to)
			if defined == nil || told[defined.Link] {
				continue
			}
			told[defined.Link] = true
			switch was, is := slices.Contains(before, defined.Link), slices.Contains(now, defined.Link); {
			case is && !was:
				l.Process.Events.Add(eventlog.LinkPaused, "", "link %s was paused by a backup%s", defined.Link, whose)
			case was && !is:
				l.Process.Events.Add(eventlog.LinkResumed, "", "link %s is no longer paused by a backup%s", defined.Link, whose)
			}
		}
	}
}

// dropHolds ends all holds when the server stops.
func (l *Links) dropHolds() {
	l.holds.Lock()
	defer l.holds.Unlock()
	for _, h := range l.holds.byHolder {
		h.end.Stop()
	}
	clear(l.holds.byHolder)
}

// Held reports whether a backup has paused a link.
func (l *Links) Held(link string) bool {
	l.holds.RLock()
	defer l.holds.RUnlock()
	for _, h := range l.holds.byHolder {
		if _, held := slices.BinarySearch(h.links, link); held {
			return true
		}
	}
	return false
}

// paused reports whether an operator or a backup has paused a pair.
func (l *Links) paused(defined *catalog.PairView) bool { return defined.Paused || l.Held(defined.Link) }
