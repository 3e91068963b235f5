package sites

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/service"
)

// surveyCall is how a promoter asks the other servers.
const surveyCall = peers.Call[survey, testimony](peers.CallSurvey)

const (
	// surveyTimeout bounds the wait for a server that describes its logs, or begins the realm group.
	surveyTimeout = 20 * time.Second
	// downTimeout bounds the wait for a server to which this one has no connection.
	downTimeout = time.Second
)

// survey is the question of a promoter.
type survey struct {
	Logs   bool            `json:"logs,omitempty"`   // asks for the view and the logs too
	Pledge *datadir.Pledge `json:"pledge,omitempty"` // the server pledges before it answers
	// End has the revisions of switches, by cluster. The server ends its standbys of these before it answers.
	End map[uint64]uint64 `json:"end,omitempty"`
}

// testimony is the answer.
type testimony struct {
	Heard      catalog.Promotions `json:"heard"`
	Has        catalog.Promotions `json:"has"` // of its view
	Waits      bool               `json:"waits,omitempty"`
	LeadsRealm bool               `json:"leads_realm,omitempty"`
	// These are ids of clusters with sites.
	Leads  []uint64 `json:"leads,omitempty"`
	Serves []uint64 `json:"serves,omitempty"` // it leads them, and they have their stores
	Held   []uint64 `json:"held,omitempty"`   // it is elected, and lacks the standbys
	// SetsAside has those of which it keeps a copy from before a promotion that is not in a file yet.
	SetsAside []uint64 `json:"sets_aside,omitempty"`
	// Releases are those of its view, by cluster.
	Releases map[uint64]uint64 `json:"releases,omitempty"`
	Informed int64             `json:"informed,omitempty,string"` // it knows all releases up to this time; see realmnode.Node.Informed
	Ends     bool              `json:"ends,omitempty"`            // it knows survey.End

	View  []byte                     `json:"view,omitempty"`
	Epoch uint16                     `json:"epoch,omitempty"` // of the realm group
	Logs  map[uint64][]promotion.Log `json:"logs,omitempty"`  // by cluster
}

// elected reports whether the server has won the election of a cluster.
func (t testimony) elected(cluster uint64) bool {
	return slices.Contains(t.Leads, cluster) || slices.Contains(t.Held, cluster)
}

// askAll asks some servers, and returns the answers by name. refusals are the errors with which servers have answered.
func (s *Sites) askAll(ctx context.Context, v *catalog.View, servers []string, m survey) (answers map[string]testimony, refusals error) {
	type outcome struct {
		testimony
		err error
	}
	down := s.Peers.Down()
	answers = map[string]testimony{}
	for name, o := range peers.Gather(slices.Values(servers), func(name string) (outcome, error) {
		srv, ok := v.Server(name)
		if !ok {
			return outcome{}, errors.New("it has never run")
		}
		patience := peers.AskTimeout
		if down[srv.ID] && m.Pledge == nil {
			patience = downTimeout
		} else if m.Logs {
			patience = surveyTimeout
		}
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		t, err := surveyCall.Ask(ctx, s.Peers, srv.ID, m)
		return outcome{t, err}, nil
	}) {
		if o.err == nil {
			answers[name] = o.testimony
		} else if peers.IsRefusal(o.err) || name == s.Process.Name {
			refusals = errors.Join(refusals, o.err)
		}
	}
	return answers, refusals
}

// onSurvey answers a promoter.
func (s *Sites) onSurvey(ctx context.Context, m survey) (t testimony, err error) {
	if err := errors.Join(s.Realm.Colleague(ctx), s.Realm.Forming()); err != nil {
		return t, err
	}
	if len(m.End) > 0 {
		if err := s.endStandbys(ctx, m.End); err != nil {
			return t, err
		}
	}
	if m.Pledge == nil {
		return s.testify(ctx, m), nil
	}
	err = s.Realm.Pledge(*m.Pledge, func() { t = s.testify(ctx, m) })
	return t, err
}

func (s *Sites) testify(ctx context.Context, m survey) testimony {
	informed := s.Realm.Informed() // first, so that the view is not older
	v, g := s.Realm.View(), s.Realm.Group()
	t := testimony{Heard: s.Realm.Heard(), Has: v.Promotions, Waits: s.Realm.Waits(), LeadsRealm: g != nil && g.Leads()}
	t.Releases, t.Informed, t.Ends = map[uint64]uint64{}, informed, true
	if m.Logs {
		t.View, t.Epoch, t.Logs = v.Encode(), s.Realm.GroupEpoch(), map[uint64][]promotion.Log{}
	}
	for c := range withSites(v) {
		if t.Releases[c.ID] = c.Releases; m.Logs && s.Repair.SetsAside(v, c.Defined()) {
			t.SetsAside = append(t.SetsAside, c.ID)
		}
		if h := s.Services.LeaderHere(c.ID); h != nil {
			if t.Leads = append(t.Leads, c.ID); h.Epoch == c.Epoch && h.Defined() {
				t.Serves = append(t.Serves, c.ID)
			}
		}
		if s.Services.WhyHeld(c) != "" {
			t.Held = append(t.Held, c.ID)
		}
		for _, svc := range c.All() {
			if m.Logs && svc.ServerName == s.Process.Name {
				t.Logs[c.ID] = append(t.Logs[c.ID], s.describe(ctx, c, svc))
			}
		}
	}
	return t
}

// describe describes the log of a service on this server.
func (s *Sites) describe(ctx context.Context, c *catalog.ClusterView, svc catalog.ServiceView) promotion.Log {
	replica := s.Seats.Replica(c.ID, svc.ReplicaID)
	l := promotion.Log{Seat: svc.ReplicaID, Remembers: replica != svc.ReplicaID || svc.Claimed && svc.Tag == s.Identity.Install}
	if err := s.readLog(ctx, c, svc, replica, &l); err != nil && !errors.Is(err, cluster.ErrMayHaveForgotten) {
		s.Process.Logger.Warn("a promotion cannot use the copy of a service", "cluster", c.Name, "service", svc.Name, "err", err)
	}
	if !l.Whole && !l.Fenced {
		files := s.States.Remains(c)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			m := files[name]
			l.Files = append(l.Files, promotion.File{Name: name, Hash: m.StateHash, Epoch: m.Epoch, Term: m.Term, Applied: m.Applied, Time: m.Time})
		}
	}
	return l
}

// readLog completes l, if the service has a copy with which a cluster can continue.
func (s *Sites) readLog(ctx context.Context, c *catalog.ClusterView, svc catalog.ServiceView, replica uint64, l *promotion.Log) error {
	number := datadir.CopyID(c.ID, replica)
	if there, err := s.Engines.Exists(svc.Durability, number); err != nil || !there {
		return err
	}
	log, err := s.Engines.Open(svc.Durability, number)
	fenced := log != nil && log.MayHaveForgotten() != nil
	if fenced {
		err = cluster.Replay(ctx, log, service.New()) // it may be fenced because of damage
	}
	if err != nil {
		return err
	}
	d, err := cluster.Description{}, cluster.ErrStopped
	if h := s.Services.At(c.ID, svc.ReplicaID); h != nil && h.Running() && h.Replica == replica {
		d, err = h.Group.Describe(ctx)
	}
	if errors.Is(err, cluster.ErrStopped) {
		d, err = cluster.Describe(log, replica)
	}
	if err == nil && d.Admitted && d.Last > 0 {
		l.Description, l.Whole, l.Fenced, l.Astray, l.Ended = d, !fenced, fenced, log.Astray(), log.Ended()
	}
	return err
}

// withSites yields the clusters of a view that have sites.
func withSites(v *catalog.View) iter.Seq[*catalog.ClusterView] {
	return func(yield func(*catalog.ClusterView) bool) {
		for i := range v.Clusters {
			if c := &v.Clusters[i]; c.HasSites() && !yield(c) {
				return
			}
		}
	}
}
