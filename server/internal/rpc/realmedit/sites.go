package realmedit

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// A promotion continues with the newest view among a majority of its site's core servers. So a change survives
// every promotion once a majority in each site has it on disk. The change cannot wait for that: an operator must be
// able to lock a user out while a site is away. The operator learns that the other site lacks it.

// saveCall asks a server to put a view on disk that is at least as new as the caller's. The answer says whether it has.
const saveCall = peers.Call[viewAge, bool](peers.CallSaveView)

// saveTimeout bounds the wait for a site.
const saveTimeout = 3 * time.Second

// viewAge orders the views that have the same promotions.
type viewAge struct {
	Promotions catalog.Promotions `json:"promotions"`
	Counts     [2]uint64          `json:"counts"`
}

func ageOf(v *catalog.View) viewAge { return viewAge{v.Promotions, [2]uint64{v.Revision, v.Changes}} }

func (ed *Editor) onSave(ctx context.Context, least viewAge) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	_, ok := ed.awaitView(ctx, func(v *catalog.View) bool {
		own := ageOf(v)
		return own.Promotions == least.Promotions && slices.Compare(own.Counts[:], least.Counts[:]) >= 0
	})
	if !ok {
		return false, nil
	}
	return true, ed.Realm.SaveView()
}

// unsaved waits until this server's view shows a change, and each site has that view on disk. It returns what an
// operator must know if that fails, or "".
func (ed *Editor) unsaved(ctx context.Context, shows func(*catalog.View) bool) string {
	if len(ed.Realm.View().Sites) == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	_, shown := ed.awaitView(ctx, shows)
	v := ed.Realm.View()
	for _, site := range v.Sites {
		if !shown || !ed.saves(ctx, v, site.Core) {
			return fmt.Sprintf("site %s has not stored the change yet, and gets it when it is back; if you promote that site before, repeat the change there", site.Name)
		}
	}
	return ""
}

// saves reports whether a majority of some servers has a view on disk. It does not wait for the others.
func (ed *Editor) saves(ctx context.Context, v *catalog.View, servers []string) bool {
	answers, down := make(chan bool, len(servers)), ed.Peers.Down()
	for _, name := range servers {
		srv, known := v.Server(name)
		if !known || down[srv.ID] {
			answers <- false
			continue
		}
		ed.Process.Spawn(func() {
			saved, err := saveCall.Ask(ctx, ed.Peers, srv.ID, ageOf(v))
			answers <- saved && err == nil
		})
	}
	for yes, no := 0, 0; 2*no < len(servers); {
		select {
		case <-ctx.Done():
			return false
		case saved := <-answers:
			if !saved {
				no++
			} else if yes++; 2*yes > len(servers) {
				return true
			}
		}
	}
	return false
}

// beginsAway returns a problem for each new cluster whose first site is away. Such a cluster could neither begin nor
// switch, and it would keep the others from switching.
func (ed *Editor) beginsAway(ctx context.Context, v *catalog.View, next *realm.Realm) (problems []realm.Problem) {
	for _, c := range next.Clusters {
		if len(c.Sites) == 0 || c.PartOf != "" || v.Cluster(c.Name) != nil || v.SiteNamed(c.Sites[0]) == nil {
			continue
		}
		servers := next.SiteNamed(c.Sites[0]).Servers
		away := func() bool {
			down := ed.Peers.Down()
			return !slices.ContainsFunc(servers, func(name string) bool { srv, known := v.Server(name); return !known || !down[srv.ID] })
		}
		if !away() {
			continue
		}
		if ed.Peers.AwaitStarting(ctx, v, servers); away() {
			problems = append(problems, realm.Problem{Path: "clusters[" + c.Name + "].sites", Message: fmt.Sprintf(
				"a new cluster begins in its first site, and no server of site %s answers; start them, or write sites: [%s, %[1]s]", c.Sites[0], c.Sites[1])})
		}
	}
	return problems
}
