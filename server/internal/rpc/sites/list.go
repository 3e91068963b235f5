package sites

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// listCall asks a server what it knows itself.
const listCall = peers.Call[peers.None, listing](peers.CallListSites)

// listTimeout bounds the wait for a site that may be cut off.
const listTimeout = time.Second

// listing is the answer.
type listing struct {
	Promotion uint64                             `json:"promotion"`
	Halted    string                             `json:"halted,omitempty"`
	Conflict  bool                               `json:"conflict,omitempty"`
	Led       map[uint64]*perdurepb.ClusterSites `json:"led,omitempty"`  // by cluster
	Last      map[uint64]int64                   `json:"last,omitempty"` // by cluster: the time of a standby's last entry, if it has no leader
}

func (s *Sites) onList(ctx context.Context, _ peers.None) (listing, error) {
	if err := s.Realm.Forming(); err != nil {
		return listing{}, err
	}
	v := s.Realm.View()
	l := listing{Promotion: v.Promotions.Number(), Halted: s.Realm.Halted(), Conflict: s.Realm.InConflict(), Led: map[uint64]*perdurepb.ClusterSites{}, Last: map[uint64]int64{}}
	for c := range withSites(v) {
		if sites := s.Services.SitesOf(ctx, c); sites.Leader != "" {
			l.Led[c.ID] = sites
		}
	}
	down := s.Peers.Down()
	for c := range withSites(v) {
		for _, svc := range c.Standbys() {
			h := s.Services.At(c.ID, svc.ReplicaID)
			if svc.ServerName != s.Process.Name || h == nil || !h.Running() {
				continue
			}
			if leader, _ := h.Group.Leader(); leader != 0 && !down[leader] {
				continue
			}
			if d, err := h.Group.Describe(ctx); err == nil {
				l.Last[c.ID] = max(l.Last[c.ID], d.Time)
			}
		}
	}
	return l, nil
}

// ListSites implements perdurepb.AdminServer. It needs neither a leader nor the core servers.
func (s *Sites) ListSites(ctx context.Context, _ *perdurepb.ListSitesRequest) (*perdurepb.ListSitesResponse, error) {
	if err := s.Realm.Forming(); err != nil {
		return nil, err
	}
	v := s.Realm.View()
	r := &perdurepb.ListSitesResponse{Server: s.Process.Name, Promotion: v.Promotions.Number()}
	if v.Realm != nil {
		r.Realm = v.Realm.Name
	}
	if len(v.Sites) == 0 {
		return r, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answers := peers.Gather(slices.Values(slices.Concat(v.Sites[0].Servers, v.Sites[1].Servers)), func(name string) (listing, error) {
		srv, ok := v.Server(name)
		if !ok {
			return listing{}, fmt.Errorf("server %s has never run", name)
		}
		return listCall.Ask(ctx, s.Peers, srv.ID, peers.None{})
	})
	for i := range v.Sites {
		site, warning := s.describeSite(v, &v.Sites[i], answers)
		if r.Sites = append(r.Sites, site); warning != "" {
			r.Warnings = append(r.Warnings, warning)
		}
	}
	for c := range withSites(v) {
		sites := s.Services.SitesOf(ctx, c)
		for _, name := range slices.Sorted(maps.Keys(answers)) {
			// A deposed leader may not know it yet, but the standbys do not answer it.
			if a := answers[name]; a.Promotion != r.Promotion {
				continue
			} else if led := a.Led[c.ID]; led != nil && (sites.Leader == "" || led.StandbysUp > sites.StandbysUp) {
				sites = led
			} else if sites.Leader == "" {
				sites.LastEntry = max(sites.LastEntry, a.Last[c.ID])
			}
		}
		r.Clusters = append(r.Clusters, sites)
	}
	for _, a := range answers {
		if a.Conflict {
			r.Conflict = a.Halted
		}
	}
	return r, nil
}

// describeSite also returns a warning if no majority of the site answers.
func (s *Sites) describeSite(v *catalog.View, site *catalog.SiteView, answers map[string]listing) (_ *perdurepb.SiteStatus, warning string) {
	out := &perdurepb.SiteStatus{Name: site.Name, Promotion: v.Promotions[site.Index]}
	out.KeepsRealm, out.GetsRealm = realmIn(v, site)
	var silent []string
	for _, name := range site.Servers {
		srv, _ := v.Server(name)
		a, answered := answers[name]
		server := &perdurepb.SiteServer{Name: name, Core: slices.Contains(site.Core, name), Answers: answered, Client: srv.Client, Problem: a.Halted}
		if why := s.Realm.OtherRealm(name); why != "" {
			server.Problem = why
		}
		if out.Servers = append(out.Servers, server); !answered {
			silent = append(silent, name)
		}
	}
	other := v.Sites[1-site.Index].Name
	isCore := func(name string) bool { return slices.Contains(site.Core, name) }
	active := out.KeepsRealm || slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool { return c.Active == site.Name })
	switch {
	case len(silent) == len(site.Servers) && active:
		warning = fmt.Sprintf("no server of site %s answers server %s; that site may be lost, or only cut off; if it is lost, run perdure site promote %s", site.Name, s.Process.Name, other)
	case 2*len(silent) >= len(site.Servers):
		warning = fmt.Sprintf("these servers of site %s do not answer server %s: %s; start them, or mend the network", site.Name, s.Process.Name, strings.Join(silent, ", "))
	case out.GetsRealm && slices.ContainsFunc(silent, isCore):
		warning = realmStays(site, slices.DeleteFunc(silent, func(name string) bool { return !isCore(name) }))
	}
	return out, warning
}
