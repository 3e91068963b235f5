package report

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// addOld adds the states of earlier epochs that this server keeps for a cluster.
func (rep *Reporter) addOld(c *perdurepb.ClusterStatus, old []states.OldState) {
	for _, f := range old {
		c.OldStates = append(c.OldStates, rep.oldState(c.Name, f))
		if f.Recovered {
			addToCluster(c, rep.lossless(c.Name, f.File))
		} else if f.SetAside {
			what := fmt.Sprintf("%d old %s that the cluster may have lost", f.Messages, usertext.Plural(f.Messages, "message"))
			if f.Messages == 0 {
				what = "an old state without messages, whose deletions of keys the cluster may lack"
			}
			kind, ways := rep.waysBack(c.Name, f)
			addToCluster(c, rep.keeps(kind, "%s, in %s of its state directory: %s", what, f.File, ways))
		}
	}
}

// passedOver names the saved states on this server that a cluster has passed over, because it began empty.
func (rep *Reporter) passedOver(ctx context.Context, c *catalog.ClusterView) (found []findings.Finding) {
	for _, h := range rep.Services.Of(c.ID) {
		file, messages, own := rep.States.PassedOver(c, h.Name)
		if file == "" || !h.Running() || h.Leads() && rep.StartLoads.Refuses(c) != nil {
			continue
		}
		empty := false
		err := h.Group.Do(ctx, func(cluster.Now) { empty = h.Core.Revision() > 0 && h.Core.LastLoad() == 0 })
		if err != nil || !empty {
			continue
		}
		f := rep.keeps(findings.PassedOver, "%s of cluster %s in %s, and the cluster has begun without them",
			usertext.Count(messages, "saved message"), c.Name, file)
		f.Advice = "with one copy of the file, run perdure durable restore STORE DURABLE FILE --round 1 for each durable of perdure state show FILE; " +
			"that keeps the newer messages; for maps, use perdure state export and perdure store import; when you have all, delete the files"
		f.Problem = own
		found = append(found, f)
	}
	return found
}

// lossless describes a file of which the cluster has lost nothing, or has recovered all.
func (rep *Reporter) lossless(part, file string) findings.Finding {
	name, _, _ := strings.Cut(part, "/")
	return rep.keeps(findings.NothingToRecover,
		"an old state that has nothing to recover, in %s of its state directory: perdure cluster discard %s deletes the file", file, name)
}

// keeps returns a warning about a file of this server.
func (rep *Reporter) keeps(kind, format string, args ...any) findings.Finding {
	return findings.Finding{Kind: kind, Server: rep.Process.Name, Text: "server " + rep.Process.Name + " keeps " + fmt.Sprintf(format, args...)}
}

// addSetAside adds the files of clusters that the definition lacks to a status, and the copies that
// are not in a file yet.
func (rep *Reporter) addSetAside(r *perdurepb.StatusResponse, v *catalog.View, old map[string][]states.OldState) {
	var found []findings.Finding
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if v.Cluster(name) != nil {
			continue
		}
		for _, f := range old[name] {
			state := rep.oldState(name, f)
			r.SetAside = append(r.SetAside, state)
			if state.Lossless {
				found = append(found, rep.lossless(name, f.File))
			} else if f.SetAside {
				kind, ways := rep.waysBack(name, f)
				found = append(found, rep.keeps(kind,
					"%d messages of cluster %s, which the definition lacks, in %s of its state directory: apply a definition with the stores %s; then %s",
					f.Messages, name, f.File, strings.Join(state.Stores, ", "), ways))
			}
		}
	}
	r.SetAside = append(r.SetAside, rep.Repair.KeptStates()...)
	for _, text := range rep.Repair.KeptCopies() {
		found = append(found, findings.Finding{Kind: findings.SetAside, Server: rep.Process.Name, Text: text})
	}
	slices.SortFunc(found, func(a, b findings.Finding) int { return strings.Compare(a.Text, b.Text) })
	addToRealm(r, found...)
}

func (rep *Reporter) oldState(part string, f states.OldState) *perdurepb.OldState {
	return &perdurepb.OldState{File: f.File, Bytes: f.Bytes, Messages: f.Messages, SetAside: f.SetAside, Cluster: part, Stores: rep.States.StoresOf(f.File),
		Lossless: f.Recovered}
}

// waysBack says what an operator can do with a file that was set aside.
func (rep *Reporter) waysBack(part string, f states.OldState) (kind, text string) {
	name, _, _ := strings.Cut(part, "/")
	v, home, homes := rep.Realm.View(), name, map[string]bool{}
	for _, store := range rep.States.StoresOf(f.File) {
		if c, _ := v.StoreNamed(store); c == nil || c.Defined() == name {
			homes[name] = true
		} else { // the store has moved, or the realm has lost its move
			home, homes[c.Defined()] = c.Defined(), true
		}
	}
	homes[home] = true
	movedAtPromotion := home != name && v.Promotions.Number() > 0 && f.Comparable()
	c := v.Cluster(part)
	kind, way := findings.SetAside, f.Kind.Way()
	if movedAtPromotion {
		way = states.Recover
	}
	switch way {
	case states.Recover:
		format := "perdure cluster recover %s stores those that the cluster lacks beside its newer messages, "
		if f.Kind != states.Absent || movedAtPromotion || c != nil && c.HasSites() {
			kind = findings.LostInPromotion
			format = "perdure site lost %s exports those that the promotion has lost, perdure cluster recover %[1]s stores them, "
		}
		which := ""
		if n := f.Promotion(); n != 0 && n < v.Promotions.Number() {
			which = fmt.Sprint(" --promotion ", n)
		}
		for _, cluster := range slices.Sorted(maps.Keys(homes)) { // each command reads only the stores that its cluster has now
			text += fmt.Sprintf(format, cluster+which)
		}
	case states.Load:
		load := func(cluster string) string {
			return fmt.Sprintf("perdure cluster load %s --from-server %s %s", cluster, rep.Process.Name, f.File)
		}
		text = load(home) + " loads them while the cluster is suspended, if their stores are unused; "
		if home != name {
			text += fmt.Sprintf("if you move the stores to cluster %s again first, the command is %s; ", name, load(name))
		}
		text += "otherwise, " + byImport
	case states.Import:
		text = byImport
	}
	return kind, text + "perdure cluster discard " + name + " deletes the file"
}

const byImport = "for each store, perdure state export --store prints them, and perdure store import publishes the lines that you give it, " +
	"so leave out those that the store has had, and those whose keys have changed since; "
