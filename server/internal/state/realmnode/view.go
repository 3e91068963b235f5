package realmnode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/process"
)

// ViewFile caches the newest view of the realm, so that a server can serve its clusters
// while no core server answers.
const ViewFile = catalog.ViewFile

// viewWait is the longest time for which a core server holds a call for a newer view.
const viewWait = 10 * time.Second

// View returns the newest view of the realm, or nil if there never was one.
func (n *Node) View() *catalog.View { return n.view.Load() }

// Watch returns the newest view and a channel that is closed when it changes.
func (n *Node) Watch() (*catalog.View, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.View(), n.mu.change
}

func (n *Node) setView(v *catalog.View) { n.advance(v) }

// advance makes v the newest view. It returns false if the present view is newer. Older
// views come from a realm group that replays its log, on this server or on the core
// server that was asked. To act on one would remove running services.
func (n *Node) advance(v *catalog.View) bool {
	n.mu.Lock()
	heard := n.mu.promised.Heard
	same := v.Promotions == heard && promotionsOf(n.View()) == heard
	newer := same && !older(v, n.View())
	if newer {
		n.show(v)
	}
	n.mu.Unlock()
	if same || v.Promotions != heard && heard.Covers(v.Promotions) {
		return newer
	}
	return n.cross(v)
}

// show gives a view to the other parts. mu is held.
func (n *Node) show(v *catalog.View) {
	n.view.Store(v)
	close(n.mu.change)
	n.mu.change = make(chan struct{})
}

// endPolls ends the calls that wait for a view. After a promotion, they may wait for a site that is cut off.
func (n *Node) endPolls() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.endPolls()
	n.mu.polls, n.mu.endPolls = context.WithCancel(context.Background())
}

// older reports whether v is certainly older than have. The promotions come first. Within a revision, registrations
// are only added, clusters only finish changes, and claims are only added until the next
// epoch of a cluster. Other changes, such as a new address of a server, leave no count.
// Then the position decides.
func older(v, have *catalog.View) bool {
	if have == nil || !have.Founded {
		return false
	}
	if v.Promotions != have.Promotions {
		return have.Promotions.Covers(v.Promotions)
	}
	counts := cmp.Or(
		cmp.Compare(v.Revision, have.Revision), cmp.Compare(v.Changes, have.Changes), cmp.Compare(v.CoreRevision, have.CoreRevision),
		cmp.Compare(len(v.Servers), len(have.Servers)), cmp.Compare(addressed(v), addressed(have)), cmp.Compare(epochs(v), epochs(have)),
		cmp.Compare(changing(have), changing(v)), cmp.Compare(claimed(v), claimed(have)), cmp.Compare(v.LockRevision, have.LockRevision))
	return !v.Founded || counts < 0 || counts == 0 && v.Position.Before(have.Position) && !slices.Equal(v.Sum(), have.Sum())
}

// addressed counts the servers that have registered an address. Core servers are in the view before that.
func addressed(v *catalog.View) (n int) {
	for i := range v.Servers {
		if v.Servers[i].Client != "" {
			n++
		}
	}
	return n
}

// changing counts the clusters that do not have the services of their definition yet, or the
// state with which their epoch begins. The realm group counts while it does not have the
// core servers of the view.
func changing(v *catalog.View) (n int) {
	if v.CoreChanging {
		n++
	}
	for i := range v.Clusters {
		if c := &v.Clusters[i]; c.Resizing != 0 || c.StateHash != "" {
			n++
		}
	}
	return n
}

func epochs(v *catalog.View) (sum int) {
	for i := range v.Clusters {
		sum += int(v.Clusters[i].Epoch)
	}
	return sum
}

func claimed(v *catalog.View) int {
	n := len(v.Claims)
	for i := range v.Clusters {
		for _, s := range v.Clusters[i].Services {
			if s.Claimed {
				n++
			}
		}
	}
	return n
}

// Servers without a replica of the realm group get views of the realm from those that have
// one. Every server keeps the newest view on disk.

// follow watches the core servers. It runs on servers without a replica of the realm
// group.
func (n *Node) follow(ctx context.Context) { n.followWhile(ctx, func() bool { return !n.halted() }) }

// followViews follows the other core servers while this server's replica may not know the newest
// view: it knows no leader, or leaves the group.
func (n *Node) followViews(ctx context.Context) {
	n.followWhile(ctx, func() bool {
		g := n.Group()
		if g == nil || !n.IsCore() {
			return !n.halted()
		}
		leader, _ := g.Leader()
		return leader == 0
	})
}

// joinTimeout is how long a new server waits for the core servers before it logs why they do not
// answer: they may have been started at the same time.
const joinTimeout = 3 * time.Second

// followWhile asks one server after the other for a newer view, whenever needed returns true. It
// stays with a core server as long as that has newer views.
func (n *Node) followWhile(ctx context.Context, needed func() bool) {
	told := time.Now().Add(joinTimeout - time.Minute) // when an error was logged last
	for i := 0; ctx.Err() == nil; i++ {
		wait := Retry
		if places := n.places(); !needed() {
			wait = lookEvery / 4
		} else if len(places) > 0 {
			c := places[i%len(places)]
			newer, err := n.fetch(ctx, c)
			switch {
			case err != nil:
				n.logger.Debug("core server does not answer", "peer", c.Name, "err", err)
				if n.View() == nil && time.Since(told) > time.Minute {
					told = time.Now()
					n.logger.Warn("this server does not know the realm yet, because a core server does not answer", "peer", c.Name, "err", err)
				}
			case newer && slices.ContainsFunc(n.known().core, func(o CoreServer) bool { return o.Name == c.Name }):
				i--
				continue
			default:
				continue
			}
		}
		process.Pause(ctx, wait)
	}
}

// places returns where to look for the realm: the core servers, and those in --core.
func (n *Node) places() []CoreServer {
	list := n.others()
	for _, c := range n.Listed {
		if c.Name != n.Process.Name && !slices.ContainsFunc(list, func(o CoreServer) bool { return o.Addr == c.Addr }) && !n.lostWithSite(c) {
			list = append(list, c)
		}
	}
	return list
}

// lostWithSite reports whether a server of --core is in a site, and does not answer at the address that the
// realm knows too. After a promotion, --core may name only such servers, and each would hold a call for seconds.
func (n *Node) lostWithSite(c CoreServer) bool {
	v := n.View()
	if v == nil || v.SiteOf(c.Name) == nil {
		return false
	}
	srv, ok := v.Server(c.Name)
	return ok && srv.Peer == c.Addr && n.Peers.Down()[srv.ID]
}

// fetch asks a server for a newer view, and reports whether it had one. The server answers when
// there is one, or after a while. While the core servers change, it may not hear of newer views
// itself, so this server soon asks the next one.
func (n *Node) fetch(ctx context.Context, c CoreServer) (newer bool, err error) {
	var have []byte
	patience := viewWait + 5*time.Second
	if v := n.View(); v != nil {
		have = v.Sum()
		if v.CoreChanging {
			patience = lookEvery / 2
		}
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	n.mu.Lock()
	polls := n.mu.polls
	n.mu.Unlock()
	defer context.AfterFunc(polls, cancel)()
	body, err := viewCall.AskAt(ctx, n.Peers, c.Addr, have)
	if err != nil || len(body) == 0 {
		return false, err
	}
	v, err := catalog.DecodeView(body)
	if err != nil {
		return false, err
	}
	if !n.advance(v) {
		return false, fmt.Errorf("server %s has an older view of the realm, revision %v", c.Name, usertext.Revision(v.Revision))
	}
	return true, nil
}

// cache saves the view to disk whenever it changes.
func (n *Node) cache(ctx context.Context) {
	for {
		_, changed := n.Watch()
		if err := n.SaveView(); err != nil {
			n.logger.Error("the view of the realm was not cached", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// SaveView writes the newest view to disk.
func (n *Node) SaveView() error {
	n.caches.Lock()
	defer n.caches.Unlock()
	if v := n.View(); v != nil && v.Founded {
		return datadir.WriteFile(n.Data, ViewFile, v.Encode())
	}
	return nil
}

// onView answers a server that asks for a view other than the one it has.
func (n *Node) onView(ctx context.Context, have []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, viewWait)
	defer cancel()
	for {
		v, changed := n.Watch()
		if v != nil && v.Founded && !slices.Equal(v.Sum(), have) {
			return v.Encode(), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, nil
		}
	}
}
