package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// sitesTimeout is how long Sites waits for a server, which asks all others.
const sitesTimeout = 4 * time.Second

// Sites describes the sites of a realm, and the clusters that have a standby site.
type Sites struct {
	Realm  string `json:"realm"`
	Server string `json:"server"` // the server that answered
	// Promotion is the number of the newest promotion, or 0.
	Promotion uint64         `json:"promotion"`
	Sites     []Site         `json:"sites"` // none or two
	Clusters  []ClusterSites `json:"clusters"`
	// Conflict says what an operator must do, if both sites were promoted.
	Conflict string   `json:"conflict,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Site is one of the two sites of a realm.
type Site struct {
	Name    string       `json:"name"`
	Servers []SiteServer `json:"servers"`
	// Promotion is the number of the newest promotion of this site, or 0.
	Promotion uint64 `json:"promotion"`
	// KeepsRealm says that its core servers keep the realm definition now.
	KeepsRealm bool `json:"keeps_realm"`
	// GetsRealm says that they are to keep it, and that the realm still needs its former core servers.
	GetsRealm bool `json:"gets_realm,omitempty"`
}

// SiteServer is a server of a site.
type SiteServer struct {
	Name    string `json:"name"`
	Core    bool   `json:"core"` // while its site keeps the realm
	Answers bool   `json:"answers"`
	Client  string `json:"client"`
	Problem string `json:"problem,omitempty"` // why it runs no replicas
}

// ClusterSites describes the sites of a cluster, or of one of its storage classes.
type ClusterSites struct {
	Cluster    string `json:"cluster"`
	PartOf     string `json:"part_of,omitempty"` // as in ClusterStatus
	Active     string `json:"active"`
	Standby    string `json:"standby"`
	Sync       bool   `json:"sync"`                // the definition has standby: sync
	Switching  bool   `json:"switching,omitempty"` // the votes still move to the active site
	Beginning  bool   `json:"beginning,omitempty"` // a promotion is not finished
	StandbyLog uint64 `json:"standby_log"`
	Standbys   int    `json:"standbys"` // services in the standby site
	// LastEntry is the time of the last change that the standby site has. It is zero if that is not known.
	LastEntry time.Time `json:"last_entry,omitzero"`
	// State and Loses are the verdict on all other fields. State is one of waiting, promoting, switching, no leader,
	// copying, async, protected, released and unprotected. Loses says in words what a promotion would lose now.
	State string `json:"state"`
	Loses string `json:"loses"`

	// Leader is the server that has reported all that follows. It is empty if no leader answered.
	Leader string `json:"leader"`
	// Protected says that the cluster confirms only what the standby site has.
	Protected bool `json:"protected"`
	// Released says that it has standby: sync, and confirms without the standby site until that has caught up.
	Released bool `json:"released"`
	// Waiting says that it confirms nothing, because it needs the standby site.
	Waiting    bool `json:"waiting"`
	StandbysUp int  `json:"standbys_up"`
	// Copying says that the standby site needs a whole new copy, or is getting one.
	Copying bool `json:"copying,omitempty"`
	// The lag is what a majority of the standby services lacks. A large one is an upper bound, unless LagEstimated is set.
	LagEstimated bool          `json:"lag_estimated,omitempty"`
	LagEntries   uint64        `json:"lag_entries"`
	LagMessages  uint64        `json:"lag_messages"`
	LagBytes     uint64        `json:"lag_bytes"`
	Lag          time.Duration `json:"lag"` // the age of the oldest of these entries
}

// Sites describes the sites. Any server answers, also in a standby site whose other site is gone.
func (a *Admin) Sites(ctx context.Context) (*Sites, error) {
	a.c.router.PreferAnswering(ctx)
	r, err := route.Ask(ctx, a.c.router, "list sites", route.Reads, route.RPC(perdurepb.AdminClient.ListSites, &perdurepb.ListSitesRequest{}).Within(sitesTimeout))
	if err != nil {
		return nil, err
	}
	all := &Sites{Realm: r.Realm, Server: r.Server, Promotion: r.Promotion, Sites: []Site{}, Clusters: []ClusterSites{}, Conflict: r.Conflict, Warnings: r.Warnings}
	for _, p := range r.Sites {
		site := Site{Name: p.Name, Promotion: p.Promotion, KeepsRealm: p.KeepsRealm, GetsRealm: p.GetsRealm}
		for _, s := range p.Servers {
			site.Servers = append(site.Servers, SiteServer{Name: s.Name, Core: s.Core, Answers: s.Answers, Client: s.Client, Problem: s.Problem})
		}
		all.Sites = append(all.Sites, site)
	}
	for _, p := range r.Clusters {
		all.Clusters = append(all.Clusters, *clusterSitesOf(p))
	}
	var unreached []string
	for _, site := range all.Sites {
		for _, s := range site.Servers {
			if !s.Answers && s.Client != "" && all.Promotion > 0 {
				unreached = append(unreached, s.Client)
			}
		}
	}
	all.Warnings = append(missedPromotion(a.StatusAcross(ctx, unreached), all.Promotion), all.Warnings...)
	return all, nil
}

func clusterSitesOf(p *perdurepb.ClusterSites) *ClusterSites {
	if p == nil {
		return nil
	}
	return &ClusterSites{
		State: p.State, Loses: p.Loses, Copying: p.Copying, LagEstimated: p.LagEstimated,
		Cluster: p.Cluster, PartOf: p.PartOf, Active: p.Active, Standby: p.Standby, Sync: p.Sync, Switching: p.Switching, Beginning: p.Beginning,
		StandbyLog: p.StandbyLog, Standbys: int(p.Standbys), LastEntry: clienterr.EntryTime(p.LastEntry),
		Leader: p.Leader, Protected: p.Protected, Released: p.Released, Waiting: p.Waiting, StandbysUp: int(p.StandbysUp),
		LagEntries: p.LagEntries, LagMessages: p.LagMessages, LagBytes: p.LagBytes, Lag: time.Duration(p.LagMs) * time.Millisecond,
	}
}

// Behind a cut between the sites, no server sees both of them. The machine of an operator may.

// acrossTimeout bounds the wait for servers that may be gone.
const acrossTimeout = 700 * time.Millisecond

// StatusAcross asks servers that those of the other site may not reach, and returns the answers by name.
func (a *Admin) StatusAcross(ctx context.Context, addresses []string) map[string]*Status {
	ctx, cancel := context.WithTimeout(ctx, acrossTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	answers := map[string]*Status{}
	for _, address := range addresses {
		asking.Go(func() {
			if s, err := a.statusAt(ctx, address, &perdurepb.StatusRequest{LedOnly: true, OmitIdle: true}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[s.Server] = s
			}
		})
	}
	asking.Wait()
	return answers
}

// Site returns the site of the server that has answered, or "".
func (s *Status) Site() string {
	if i := slices.IndexFunc(s.Servers, func(server ServerStatus) bool { return server.Name == s.Server }); i >= 0 {
		return s.Servers[i].Site
	}
	return ""
}

// TakesMessages returns the clusters with sites for which the server that has answered confirms messages.
func (s *Status) TakesMessages() (names []string) {
	for _, c := range s.Clusters {
		if c.Sites != nil && c.Sites.Leader == s.Server && !c.Sites.Waiting {
			names = append(names, c.Name)
		}
	}
	return names
}

// missedPromotion describes the servers of a site that have not heard of a promotion, those that take messages first.
func missedPromotion(answers map[string]*Status, promotion uint64) (problems []string) {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		s := answers[name]
		if s.Promotion >= promotion || s.Site() == "" {
			continue
		}
		text := fmt.Sprintf("server %s of site %s has missed the newest promotion", name, s.Site())
		if led := s.TakesMessages(); len(led) > 0 {
			problems = append(problems, text+", and still confirms messages for cluster "+strings.Join(led, ", ")+
				", which the promoted site lacks; stop it, keep clients away from it, or repair the network between the sites")
		} else {
			others = append(others, text+"; repair the network between the sites")
		}
	}
	return append(problems, others...)
}
