package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// plan returns what applying a document would do. The realm's state machine judges the
// document itself. In addition, plan asks the clusters which durables subscribers
// created, and checks that the servers exist.
func (s *Server) plan(ctx context.Context, file string, document []byte) catalog.Result {
	v := s.realm.view()
	r, next := v.Foresee(file, document)
	if r.Code != catalog.OK {
		return r
	}
	made, silent := s.made(ctx, v, next)
	if problems := append(s.unknownKeys(ctx, v, next), realm.CheckMade(next, made)...); len(problems) > 0 {
		return catalog.Result{Code: catalog.Invalid, Revision: v.Revision, Problems: problems, Detail: "the change is not possible; see the problems"}
	}
	r.Changes = realm.Adopting(r.Changes, made)
	r.Problems = slices.Concat(r.Problems, realm.CheckServers(next, v.Registered), realm.CheckDurability(v.Realm, next), realm.CheckReach(next), undoes(v, next), unheard(silent), refusesNow(v, next), s.movesLater(ctx, v, next), asWarnings(s.lockedOut(ctx, v, next)))
	return r
}

// moves reports whether a service of both definitions gets another server.
func moves(old, next *realm.Realm) bool {
	for _, c := range next.Clusters {
		before := old.Cluster(c.Name)
		if before == nil {
			continue
		}
		for _, s := range c.Services {
			if slices.ContainsFunc(before.Services, func(o realm.Service) bool { return o.Name == s.Name && o.Server != s.Server }) {
				return true
			}
		}
	}
	return false
}

// undoes returns a warning if a command wrote the newest revision and next moves services
// again. Then next probably comes from an older file.
func undoes(v *catalog.View, next *realm.Realm) []realm.Problem {
	rev, ok := v.At(0)
	if !ok || !strings.HasPrefix(rev.File, "perdure server ") || !moves(v.Realm, next) {
		return nil
	}
	return []realm.Problem{{Path: "clusters", Warning: true, Message: fmt.Sprintf("revision %d was written by %q, and this definition moves services again; if it is older, begin with the output of perdure realm get", rev.Number, rev.File)}}
}

// refusesNow returns a warning if the definition changes something that is read-only.
func refusesNow(v *catalog.View, next *realm.Realm) []realm.Problem {
	closed := v.Closed(next)
	if closed == nil {
		return nil
	}
	return []realm.Problem{{Path: "document", Warning: true, Message: "it cannot be applied now: " + closed.Why}}
}

// unheard returns a warning for each cluster that did not report which durables
// subscribers created.
func unheard(clusters []string) (warnings []realm.Problem) {
	for _, name := range clusters {
		warnings = append(warnings, realm.Problem{Path: "clusters[" + name + "]", Warning: true, Message: "its leader runs an earlier version or does not answer, " +
			"so it is not known whether subscribers made durables under the new names; perdure status says later if the definition cannot adopt one"})
	}
	return warnings
}

// refuses returns why a definition must not be applied although the realm's state
// machine would accept it, or nil if it may be applied. It is called once, before the
// realm changes. It also returns the durables that the definition is to adopt, and
// warnings.
func (s *Server) refuses(ctx context.Context, file string, document []byte) ([]realm.Made, []realm.Problem, *fault.Fault) {
	v := s.realm.view()
	r, next := v.Foresee(file, document)
	if r.Code != catalog.OK {
		return nil, nil, nil // the state machine reports what is wrong with it
	}
	if f := s.losesSuspended(ctx, v, next); f != nil {
		return nil, nil, f
	}
	if f := s.refusesMoves(ctx, v, next); f != nil {
		f.Text = "nothing was changed: " + f.Text
		return nil, nil, f
	}
	made, silent := s.made(ctx, v, next)
	if problems := slices.Concat(s.unknownKeys(ctx, v, next), s.lockedOut(ctx, v, next), realm.CheckMade(next, made)); len(problems) > 0 {
		return nil, nil, realmFault(catalog.Result{Code: catalog.Invalid, Problems: problems})
	}
	return made, unheard(silent), nil
}

// prepareFor raises the level of the realm if a definition needs that.
func (s *Server) prepareFor(ctx context.Context, file string, document []byte) error {
	v := s.realm.view()
	if v.Level >= catalog.LevelConfine {
		return nil
	}
	if r, next := v.Foresee(file, document); r.Code != catalog.OK || !next.Confines() {
		return nil
	}
	return s.reachRealmLevel(ctx, catalog.LevelConfine, "a confined endpoint")
}

// unknownKeys returns a problem for each key of a definition that some server of the
// realm does not know. A core server that does not know it would stop. If the present
// definition has the key, all servers knew it when that was applied.
func (s *Server) unknownKeys(ctx context.Context, v *catalog.View, next *realm.Realm) []realm.Problem {
	var problems []realm.Problem
	for _, key := range realm.LaterKeys {
		if len(realm.Uses(next, key)) == 0 || len(realm.Uses(v.Realm, key)) > 0 {
			continue
		}
		if names := s.lacking(ctx, keyFeatures[key], s.everyone(v), askAlways); len(names) > 0 {
			problems = append(problems, realm.CheckKey(next, key, names)...)
		}
	}
	return problems
}

// everyone returns the names of all servers of the realm by id.
func (s *Server) everyone(v *catalog.View) map[uint64]string {
	servers := map[uint64]string{}
	for _, srv := range v.Servers {
		servers[srv.ID] = srv.Name
	}
	for _, c := range s.realm.core() {
		servers[c.ID] = c.Name // one that was never up has not registered
	}
	return servers
}

// registerPatience is how long a new cluster may wait for a server that is not
// registered: a server that was just started registers soon.
const registerPatience = 3 * time.Second

// awaitDeployed waits until the leader of every cluster has applied a revision. It
// gives up early on new clusters that wait for an unregistered server, and on all
// others shortly before ctx ends. The realm has accepted the definition by then, so the
// call must not end with an unknown outcome. It returns warnings about these clusters,
// and about durables that a cluster does not have yet.
func (s *Server) awaitDeployed(ctx context.Context, revision uint64) (warnings []realm.Problem, err error) {
	began := time.Now()
	ctx, cancel := beforeDeadline(ctx)
	defer cancel()
	done := map[uint64]clusterState{} // final: an applied revision stays applied
	suspended := map[uint64]bool{}    // as last heard
	for {
		v, changed := s.realm.watch()
		if v.Revision < revision {
			select {
			case <-ctx.Done():
				return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "revision %d is applied, but server %s has not seen it yet", revision, s.config.Name)
			case <-changed:
			}
			continue
		}
		leaders := s.askLeaders(ctx, v, func(c *catalog.ClusterView) bool { return done[c.ID].Revision < revision })
		for id, st := range leaders {
			suspended[id] = st.Suspended
			if st.Revision >= revision || st.Suspended && s.sealsLost(ctx, v, v.ClusterByID(id), revision) {
				done[id] = st
			}
		}
		late := time.Since(began) > registerPatience
		warnings, missing := judgeDeployed(v, done, func(c *catalog.ClusterView) bool { return late && unregistered(c) })
		if missing == nil {
			return warnings, nil
		}
		if !pause(ctx, realmRetry) { // poll, because the state of another server causes no event here
			warnings, missing = judgeDeployed(v, done, func(c *catalog.ClusterView) bool { return !suspended[c.ID] })
			if missing == nil {
				return warnings, nil
			}
			return nil, fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "revision %d is applied to the realm, but %s, and takes no definition that deletes something before", revision, suspendedText(missing.Name))
		}
	}
}

// judgeDeployed returns a cluster that must still be waited for, or nil if there is
// none, and warnings about the others.
func judgeDeployed(v *catalog.View, done map[uint64]clusterState, givenUp func(*catalog.ClusterView) bool) (warnings []realm.Problem, missing *catalog.ClusterView) {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		st, ok := done[c.ID]
		switch {
		case ok:
			for _, text := range st.Unplaced {
				warnings = append(warnings, warning(c, text))
			}
		case givenUp(c) && len(absent(c)) > 0:
			warnings = append(warnings, warning(c, fmt.Sprintf("the definition is applied; cluster %s waits for server %s", c.Name, strings.Join(absent(c), ", "))))
		case givenUp(c):
			warnings = append(warnings, warning(c, fmt.Sprintf("the definition is applied; cluster %s takes it when it has a leader: see perdure status", c.Name)))
		default:
			missing = c
		}
	}
	return warnings, missing
}

func warning(c *catalog.ClusterView, text string) realm.Problem {
	return realm.Problem{Path: "clusters[" + c.Name + "]", Message: text, Warning: true}
}

// absent returns the servers that have not claimed their service of a new cluster. The
// cluster cannot start without them.
func absent(c *catalog.ClusterView) (servers []string) {
	for _, svc := range c.Services {
		if !svc.Claimed {
			servers = append(servers, svc.ServerName)
		}
	}
	return servers
}

func unregistered(c *catalog.ClusterView) bool {
	return slices.ContainsFunc(c.Services, func(svc catalog.ServiceView) bool { return svc.ServerID == 0 })
}
