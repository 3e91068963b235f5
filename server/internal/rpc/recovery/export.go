package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// SiteLost implements perdurepb.AdminServer.
func (s *Recoverer) SiteLost(m *perdurepb.SiteLostRequest, stream perdurepb.Admin_SiteLostServer) error {
	if err := s.Realm.Forming(); err != nil {
		return err
	}
	v := s.Realm.View()
	switch newest := v.Promotions.Number(); {
	case newest == 0 && !slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool { return c.Epoch > 0 }):
		return fault.SiteRefused("no site of the realm was promoted, and no cluster was promoted or formed again, as far as server %s knows; "+
			"so no server keeps lost messages", s.Process.Name)
	case m.GetPromotion() > newest:
		return fault.SiteRefused("there is no promotion %d; the newest one has the number %d", m.GetPromotion(), newest)
	}
	err := s.States.Export(stream.Context(), func() error { return stream.Send(&perdurepb.SiteLostResponse{}) }, func(ctx context.Context, turn func(func() error) error) error {
		x := &lostExport{Recoverer: s, view: v, request: m, leaders: map[string]uint64{}, left: map[storeAt]bool{}}
		x.sent = map[*keptState]map[string]*store.Publications{}
		x.used, x.full, x.leftOut = map[string]amount{}, map[string]map[string]bool{}, map[exclusion]uint64{}
		x.send = func(r *perdurepb.SiteLostResponse) error { return x.fail(turn(func() error { return stream.Send(r) })) }
		return x.run(ctx)
	})
	if err != nil {
		return fault.Of(err)
	}
	return nil
}

// lostExport is a call of SiteLost.
type lostExport struct {
	*Recoverer
	view    *catalog.View
	request *perdurepb.SiteLostRequest
	send    func(*perdurepb.SiteLostResponse) error

	promotion uint64            // whose losses it sends
	leaders   map[string]uint64 // the ids of servers, by the names of the stores that the realm has
	notes     []string
	partial   bool             // some states may not be there yet
	left      map[storeAt]bool // for a request to mark files: what is not recovered
	unsure    int              // values that are left out, because their map has forgotten deletions
	failed    error            // if the file is not the reason

	used    map[string]amount          // see triage.used. Several stores may need the same room
	full    map[string]map[string]bool // by store
	leftOut map[exclusion]uint64       // messages

	firsts map[string][]storeIn                          // the states of all stores, also of other clusters: a message may have been published there
	sent   map[*keptState]map[string]*store.Publications // of those that were read
}

func (x *lostExport) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(x.notes, text) {
		x.notes = append(x.notes, text)
	}
}

func (x *lostExport) fail(err error) error {
	x.failed = cmp.Or(x.failed, err)
	return err
}

func (x *lostExport) recoverable() bool { return uint32(x.view.Level) >= uint32(store.LevelRecover) }

// selects reports whether the call is about a state. The files of a lost revision and of one cluster's promotion have no number.
func (x *lostExport) selects(state *keptState) bool {
	return state.Promotion == x.promotion || state.Promotion == 0
}

func (x *lostExport) run(ctx context.Context) error {
	kept, warnings, err := x.findStates(ctx)
	if err != nil {
		return err
	}
	present, err := x.presentForks(ctx, kept)
	if err != nil {
		return err
	}
	if x.request.GetTopology() {
		return x.sendTopologies(ctx, kept, present)
	}
	x.partial = len(warnings) > 0
	if warnings = append(warnings, x.judgeUnforked(kept, present)...); len(warnings) > 0 {
		if err := x.send(&perdurepb.SiteLostResponse{Warnings: warnings}); err != nil {
			return err
		}
	}
	plan := planLost(kept, present)
	for len(plan) > 0 && !x.selects(plan[0].keptState) {
		plan = plan[1:]
	}
	remains := make([]map[string]*store.Remains, len(plan))
	for i, source := range plan {
		if remains[i], err = store.ReadRemains(x.Transfer.ReadState(ctx, source.id, source.File), source.cuts()); err != nil {
			return x.unread(ctx, source, err)
		}
	}
	for i, source := range plan {
		if !x.selects(source.keptState) {
			continue
		}
		if err := x.sendLost(ctx, source, remains[i], remains[i+1:]); err != nil {
			return x.unread(ctx, source, err)
		}
	}
	if x.request.GetMark() {
		return x.mark(ctx, kept, len(warnings)+x.unsure == 0)
	}
	if len(plan) > 0 && !x.recoverable() {
		x.note("perdure cluster recover needs level 2, which perdure realm upgrade brings; " +
			"until then, each import of these messages sends them to all durables and links")
	}
	if err := x.sendLeftOut(); err != nil {
		return err
	}
	last := &perdurepb.SiteLostResponse{Notes: x.notes}
	if x.unsure > 0 {
		last.Warnings = []string{fmt.Sprintf("the maps do not remember whether the keys of %s were deleted since the promotion, so these are left out; "+
			"perdure state export prints them from the files that perdure status names", usertext.Count(uint64(x.unsure), "lost value"))}
	}
	return x.send(last)
}

// sendLost reads a state from its server a second time, piece by piece, and sends its lost messages and then its lost deletions.
func (x *lostExport) sendLost(ctx context.Context, source *lostSource, remains map[string]*store.Remains, later []map[string]*store.Remains) error {
	from := &perdurepb.LostSource{
		Server: source.server, File: source.File, Cluster: source.Manifest.Cluster, Promotion: x.promotion, Recoverable: x.recoverable(),
	}
	if states.IsOfMissing(source.File) {
		from.Promotion = 0
	}
	c := x.view.Cluster(source.Manifest.Cluster)
	blind := x.partial && (x.promotion < x.view.Promotions.Number() || c != nil && source.Manifest.Epoch < uint64(c.Epoch))
	if err := x.send(&perdurepb.SiteLostResponse{Source: from}); err != nil {
		return err
	}
	of := &selection{lostExport: x}
	turnTo := func(name string) error {
		err := of.flush(ctx)
		of = &selection{lostExport: x, name: name, source: source, blind: blind, remains: remains[name]}
		of.choices, of.facts = x.choicesFor(name), map[message.ID]lostFacts{}
		for _, stores := range later {
			if r := stores[name]; r != nil {
				of.later = append(of.later, r)
			}
		}
		return err
	}
	if err := statefile.ExportBatches(x.Transfer.ReadState(ctx, source.id, source.File), func(name string, b *statefile.Batch, wanted []int) error {
		wanted = slices.DeleteFunc(wanted, func(i int) bool { return !source.lost(name, b.First+message.ID(i)) })
		if len(wanted) == 0 {
			return nil
		}
		if name != of.name {
			if err := turnTo(name); err != nil {
				return err
			}
		}
		return of.addBatch(ctx, b, wanted)
	}); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(remains)) {
		if err := turnTo(name); err != nil {
			return err
		}
		for _, l := range remains[name].Deletions() {
			if err := of.add(ctx, l); err != nil {
				return err
			}
		}
	}
	return of.flush(ctx)
}

// unread returns the error of an export that has ended within a state.
func (x *lostExport) unread(ctx context.Context, source *lostSource, err error) error {
	if x.failed != nil || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), x.failed)
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "the export is incomplete, because file %s of server %s cannot be read: %v; try again", source.File, source.server, fault.Plain(err))
}
