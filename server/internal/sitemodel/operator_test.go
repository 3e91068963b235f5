package sitemodel

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/rpc/sites"
	"github.com/perdure/perdure/server/repairplan"
)

// This file has what an operator sees of the model, and does to it. The product judges the status, and decides what a command accepts.

// status returns the merged answers of the running servers.
func (d *deployment) status(w *world) *client.Status {
	v := d.versions[w[d.newest(w, d.all)].view]
	c := v.main
	out := client.ClusterStatus{Name: c.Name, Forming: c.Forming(), Sites: &client.ClusterSites{
		Active: c.Active, Standby: c.StandbySite, Sync: c.Standby == realm.StandbySync, Switching: c.Switching, Beginning: c.Beginning != nil,
	}}
	leader, confirms := d.leader(w)
	if leader >= 0 {
		out.Leader, out.Sites.Leader, out.Sites.Waiting = d.names[leader], d.names[leader], !confirms
	}
	stuck, _ := d.outlook(w, v)
	realmLives := d.realmLeader(w) >= 0
	all := &client.Status{}
	for i, name := range d.names {
		s, own := &w[i], v
		if s.up {
			own = d.versions[s.view]
		}
		known, _ := own.Server(name)
		server := client.ServerStatus{Name: name, Up: s.up, Core: known.Core, Site: siteNames[i/d.servers], SiteCore: (d.core[0] | d.core[1]).has(i)}
		server.NoRealmLeader = s.up && known.Core && !(realmLives && s.keeps)
		if s.up && (s.waits || d.halted(s)) {
			server.Problem = "it is halted"
		}
		if s.up && d.halted(s) && !s.conflict {
			server.AwaitsPromotion = siteNames[slices.Index(s.heard[:], max(s.heard[0], s.heard[1]))]
		}
		all.Servers = append(all.Servers, server)
		if svc := v.services[i]; svc != nil {
			state := "follower"
			switch {
			case !s.up:
				state = "unknown"
			case own.Promotions.Number() < v.Promotions.Number():
				state = "outdated"
			case d.held(i, s):
				state = "waiting"
			case d.lost(i, s) && stuck && s.log.condition != ended:
				state = "fenced"
			case d.lost(i, s):
				state = "rejoining"
			}
			out.Services = append(out.Services, client.ServiceStatus{
				Name: svc.Name, Server: name, State: state, Reader: svc.Reader, Standby: svc.Standby,
				HasCopy: s.up && state != "follower" && state != "outdated" && s.log.condition != noLog,
			})
		}
	}
	all.Clusters = append(all.Clusters, out)
	return all
}

// stepPattern finds the step that a problem names.
var stepPattern = regexp.MustCompile(`perdure (?:site|cluster) \S+ \S+(?: --\S+ \S+)?|^start servers? [^;]+`)

// advice returns the step that the first problem of a status names, or "".
func advice(s *client.Status) string {
	if problems := health.Judge(s).Clusters[0].Problems; len(problems) > 0 {
		return stepPattern.FindString(problems[0].Do)
	}
	return ""
}

// The ways in which a server returns.
const (
	withData = "start"
	powerCut = "start-fenced"
	diskLost = "start-empty"
)

// start starts those of some servers that are down. An empty one gets the view of a server that runs.
func (d *deployment) start(w world, how string, servers set) world {
	newest := d.newest(&w, d.all)
	for i := range d.names {
		s := &w[i]
		switch {
		case s.up || !servers.has(i):
		case how == diskLost:
			*s = server{up: true, view: w[newest].view, heard: heardOf(d.versions[w[newest].view].Promotions)}
		default:
			if s.up, s.waits = true, true; how == powerCut && s.log.condition != noLog {
				s.log.condition = fenced
			}
		}
		if svc := d.versions[s.view].services[i]; servers.has(i) && svc != nil {
			s.claims = s.log.condition == noLog && !svc.Late
		}
	}
	return w
}

func (d *deployment) stop(w world, servers set) world {
	for i := range d.names {
		if servers.has(i) {
			w[i].up, w[i].waits, w[i].vouches, w[i].claims = false, false, false, false
		}
	}
	return w
}

var errNoRealm = errors.New("the realm has no leader")

// run runs a command. An interrupted promotion ends when the servers have stopped their replicas.
func (d *deployment) run(w world, command string, interrupted bool) (world, error) {
	words := append(strings.Fields(command), "", "")
	verb, object, flag, value := words[2], words[3], words[4], words[5]
	site, keeper := slices.Index(siteNames[:], object), d.realmLeader(&w)
	if verb == "promote" && flag == "" {
		err := d.promote(&w, site, interrupted)
		return w, err
	}
	if keeper < 0 {
		return w, errNoRealm
	}
	v := d.versions[w[keeper].view]
	c := v.main
	switch verb {
	case "promote":
		err := d.promoteCluster(&w, site, value, interrupted)
		return w, err
	case "release":
		if _, err := sites.WeighRelease(v.View, &perdurepb.ReleaseSiteRequest{Site: object}); err != nil {
			return w, err
		}
		d.release(&w)
	case "force-quorum":
		if _, err := repairplan.WeighForce(c, d.members(&w, v), strings.FieldsFunc(value, func(r rune) bool { return r == ',' })); err != nil {
			return w, err
		}
		d.beginEpoch(&w)
	case "switch": // status never advises it, so the model takes only the switches of a working cluster
		_, confirms := d.leader(&w)
		ready := confirms && most(d.where(&w, d.runs), d.services[site]) && (flag != "" || most(d.up(&w), d.core[site]))
		if !ready || !d.record(&w, catalog.SwitchSite{Site: object, Clusters: []uint64{c.ID}, Revision: v.Revision, Core: flag == ""}.Encode()) {
			return w, errors.New("the sites are not ready for a switch")
		}
	default:
		return w, errors.New("the model has no such command")
	}
	return w, nil
}

func (d *deployment) release(w *world) {
	c := d.versions[w[d.realmLeader(w)].view].main
	d.record(w, catalog.Release{Clusters: []catalog.Released{{Cluster: c.ID, Count: c.Releases + 1}}}.Encode())
}

// A request is a promotion of a site, or of one cluster.
type request struct {
	world
	site    int
	cluster string
}

// A verdict is a refusal, or the view that the promotion of a site begins.
type verdict struct {
	view int32
	err  error
}

// weigh is ask with a memory, because many worlds differ only in servers that are down.
func (d *deployment) weigh(w *world, site int, cluster string) (view int32, err error) {
	r := request{w.running(), site, cluster}
	if d.verdicts[r] == nil {
		m := &perdurepb.PromoteSiteRequest{Cluster: cluster, ConfirmCluster: "shop"}
		if cluster == "" {
			m = &perdurepb.PromoteSiteRequest{Confirm: "shop"}
		}
		out, err := d.ask(w, site, m)
		if err == nil && cluster == "" {
			view = d.continued(out.Pages)
		}
		d.verdicts[r] = &verdict{view, err}
	}
	return d.verdicts[r].view, d.verdicts[r].err
}

// ask asks the product about a promotion. The operator accepts each loss.
func (d *deployment) ask(w *world, site int, m *perdurepb.PromoteSiteRequest) (sites.Verdict, error) {
	asked := d.newest(w, d.site[site])
	if asked < 0 {
		return sites.Verdict{}, fmt.Errorf("no server of site %s answers", siteNames[site])
	}
	leader, confirms := d.leader(w)
	keeper := d.realmLeader(w)
	answers := [2]map[string]sites.Testimony{{}, {}}
	for i, name := range d.names {
		s := &w[i]
		if !s.up {
			continue
		}
		v := d.versions[s.view]
		id := v.main.ID
		t := sites.Testimony{Heard: promotions(s.heard), Has: v.Promotions, Waits: s.waits, LeadsRealm: i == keeper, Ends: true, View: v.encoded}
		if t.Releases = map[uint64]uint64{id: v.main.Releases}; v.services[i] != nil {
			t.Logs = map[uint64][]promotion.Log{id: {d.describe(i, s)}}
		}
		if i == leader && confirms {
			t.Leads = []uint64{id}
		} else if i == leader {
			t.Held = []uint64{id}
		}
		answers[i/d.servers][name] = t
	}
	m.Site, m.Release = siteNames[site], true
	out, err := sites.WeighPromotion(d.versions[w[asked].view].View, m, answers[site], answers[1-site])
	if err == nil && out.Report.GetAlready() {
		err = errors.New("the site is active already")
	}
	return out, err
}

func (d *deployment) promote(w *world, site int, interrupted bool) error {
	next, err := d.weigh(w, site, "")
	if err != nil {
		return err
	}
	for i := range d.names {
		if s := &w[i]; s.up && d.site[site].has(i) {
			if s.heard, s.conflict = heardOf(d.versions[next].Promotions), false; !interrupted {
				d.adopt(w, i, next)
				s.keeps, s.waits, s.vouches = d.core[site].has(i), false, true
			}
		}
	}
	return nil
}

func (d *deployment) promoteCluster(w *world, site int, name string, interrupted bool) error {
	if _, err := d.weigh(w, site, name); err != nil {
		return err
	}
	v := d.versions[w[d.realmLeader(w)].view]
	if !d.record(w, catalog.SwitchSite{Site: siteNames[site], Clusters: []uint64{v.main.ID}, Revision: v.Revision}.Encode()) {
		return errors.New("the realm refuses the switch")
	}
	for i := range d.names {
		if s := &w[i]; s.up && d.services[site].has(i) && s.log.condition == whole {
			s.log.condition = ended
		}
	}
	if !interrupted {
		if d.beginEpoch(w); v.main.Standby == realm.StandbySync {
			d.release(w)
		}
	}
	return nil
}
