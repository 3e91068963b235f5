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
	"github.com/perdure/perdure/internal/standby"
)

// Behind a cut between the sites, no server sees both of them. The machine of an operator may.

// acrossTimeout bounds the wait for servers that may be gone.
const acrossTimeout = 700 * time.Millisecond

// lookAcross asks servers that those of the other site may not reach, and returns the answers by name.
func (a *Admin) lookAcross(ctx context.Context, addresses []string) map[string]*Status {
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

// site returns the site of the server that has answered, or "".
func (s *Status) site() string {
	if i := slices.IndexFunc(s.Servers, func(server ServerStatus) bool { return server.Name == s.Server }); i >= 0 {
		return s.Servers[i].Site
	}
	return ""
}

// takesMessages returns the clusters with sites for which the server that has answered confirms messages.
func (s *Status) takesMessages() (names []string) {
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
		if s.Promotion >= promotion || s.site() == "" {
			continue
		}
		text := fmt.Sprintf("server %s of site %s has missed the newest promotion", name, s.site())
		if led := s.takesMessages(); len(led) > 0 {
			problems = append(problems, text+", and still confirms messages for cluster "+strings.Join(led, ", ")+
				", which the promoted site lacks; stop it, keep clients away from it, or repair the network between the sites")
		} else {
			others = append(others, text+"; repair the network between the sites")
		}
	}
	return append(problems, others...)
}

// stillLeading warns of the servers outside a site that take messages for the clusters of its promotion.
func stillLeading(answers map[string]*Status, site string, plan *Promotion) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		s := answers[name]
		led := slices.DeleteFunc(s.takesMessages(), func(name string) bool {
			return !slices.ContainsFunc(plan.Clusters, func(c PromotedCluster) bool { return c.Cluster == name })
		})
		if s.Realm == plan.Realm && s.site() != site && len(led) > 0 {
			warnings = append(warnings, fmt.Sprintf("site %s is only cut off: its server %s answers this machine, and confirms messages for cluster %s; "+
				"stop it before the promotion, or keep clients away from it", s.site(), name, strings.Join(led, ", ")))
		}
	}
	return warnings
}

// doubtAcross corrects the plan of a cluster if its leader in the other site says that it confirms without the promoted one.
func doubtAcross(answers map[string]*Status, site, realm string, plan *perdurepb.PromotedCluster) {
	for _, s := range answers {
		exposed := func(c ClusterStatus) bool {
			return c.Name == plan.Cluster && c.Sites != nil && c.Sites.Leader == s.Server && c.Sites.Released
		}
		if s.Realm == realm && s.site() != site && !plan.Continues && plan.NeedsRelease == "" && slices.ContainsFunc(s.Clusters, exposed) {
			plan.Lossless, plan.UnlessReleasedAfter = false, 0
			plan.Doubt = fmt.Sprintf("site %s has released this site, and confirms messages without it", s.site())
			standby.JudgePlan(plan)
		}
	}
}
