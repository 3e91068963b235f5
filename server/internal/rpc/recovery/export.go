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
func (r *Recoverer) SiteLost(m *perdurepb.SiteLostRequest, stream perdurepb.Admin_SiteLostServer) error {
	if err := r.Realm.Forming(); err != nil {
		return err
	}
	v := r.Realm.View()
	switch newest := v.Promotions.Number(); {
	case newest == 0 && !slices.ContainsFunc(v.Clusters, func(c catalog.ClusterView) bool { return c.Epoch > 0 }):
		return fault.SiteRefused("no site of the realm was promoted, and no cluster was promoted or formed again, as far as server %s knows; "+
			"so no server keeps lost messages", r.Process.Name)
	case m.GetPromotion() > newest:
		return fault.SiteRefused("there is no promotion %d; the newest one has the number %d", m.GetPromotion(), newest)
	}
	keepalive := func() error { return stream.Send(&perdurepb.SiteLostResponse{}) }
	err := r.States.Export(stream.Context(), keepalive, func(ctx context.Context, turn func(func() error) error) error {
		x := &export{Recoverer: r, view: v, request: m, leaders: map[string]uint64{}, unrecovered: map[storeAtPromotion]bool{}}
		x.publications = map[*savedState]map[string]*store.Publications{}
		x.leftOut = map[leftOutKey]uint64{}
		x.send = func(frame *perdurepb.SiteLostResponse) error {
			return x.fail(turn(func() error { return stream.Send(frame) }))
		}
		return x.run(ctx)
	})
	if err != nil {
		return fault.Of(err)
	}
	return nil
}

// export is a call of SiteLost.
type export struct {
	*Recoverer
	view    *catalog.View
	request *perdurepb.SiteLostRequest
	send    func(*perdurepb.SiteLostResponse) error

	promotion   uint64            // whose losses it sends
	leaders     map[string]uint64 // the ids of servers, by the names of the stores that the realm has
	notes       []string
	partial     bool                      // some states may not be there yet
	unrecovered map[storeAtPromotion]bool // for a request to mark files: what is not recovered
	unsure      int                       // values that are left out, because their map has forgotten deletions
	failed      error                     // if the file is not the reason
	leftOut     map[leftOutKey]uint64     // messages

	savedStores  map[string][]savedStore                        // the states of all stores, also of other clusters: a message may have been published there
	publications map[*savedState]map[string]*store.Publications // of those that were read
}

func (x *export) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(x.notes, text) {
		x.notes = append(x.notes, text)
	}
}

func (x *export) fail(err error) error {
	x.failed = cmp.Or(x.failed, err)
	return err
}

// selects reports whether the call is about a state. The files of a lost revision and of one cluster's promotion have no number.
func (x *export) selects(state *savedState) bool {
	return state.Promotion == x.promotion || state.Promotion == 0
}

func (x *export) run(ctx context.Context) error {
	saved, warnings, err := x.findStates(ctx)
	if err != nil {
		return err
	}
	present, err := x.presentForks(ctx, saved)
	if err != nil {
		return err
	}
	if x.request.GetTopology() {
		return x.sendTopologies(ctx, saved, present)
	}
	x.partial = len(warnings) > 0
	if warnings = append(warnings, x.excludeUnforked(saved, present)...); len(warnings) > 0 {
		if err := x.send(&perdurepb.SiteLostResponse{Warnings: warnings}); err != nil {
			return err
		}
	}
	plan := chooseSources(saved, present)
	for len(plan) > 0 && !x.selects(plan[0].savedState) {
		plan = plan[1:]
	}
	remains := make([]map[string]*store.Remains, len(plan))
	for i, source := range plan {
		if remains[i], err = store.ReadRemains(x.Transfer.ReadState(ctx, source.serverID, source.File), source.cuts()); err != nil {
			return x.readError(ctx, source, err)
		}
	}
	for i, source := range plan {
		if !x.selects(source.savedState) {
			continue
		}
		if err := x.sendLost(ctx, source, remains[i], remains[i+1:]); err != nil {
			return x.readError(ctx, source, err)
		}
	}
	if x.request.GetMark() {
		return x.mark(ctx, saved, len(warnings)+x.unsure == 0)
	}
	if err := x.sendLeftOut(); err != nil {
		return err
	}
	for _, k := range saved {
		if k.hasLaterIDs(x.savedStores) {
			x.note("file %s on server %s ends with messages of an earlier leader, which were probably never confirmed; "+
				"they are left out, so look at them with perdure state export before you discard the file", k.File, k.server)
		}
	}
	last := &perdurepb.SiteLostResponse{Notes: x.notes}
	if x.unsure > 0 {
		last.Warnings = []string{fmt.Sprintf("the maps do not remember whether the keys of %s were deleted since the promotion, so these are left out; "+
			"perdure state export prints them from the files that perdure status names", usertext.Count(uint64(x.unsure), "lost value"))}
	}
	return x.send(last)
}

// sendLost reads a state from its server a second time, piece by piece, and sends its lost messages and then its lost deletions.
func (x *export) sendLost(ctx context.Context, source *lostSource, remains map[string]*store.Remains, later []map[string]*store.Remains) error {
	from := &perdurepb.LostSource{
		Server: source.server, File: source.File, Cluster: source.Manifest.Cluster, Promotion: x.promotion, Recoverable: true,
	}
	if states.ParseName(source.File).Kind == states.Absent {
		from.Promotion = 0
	}
	c := x.view.Cluster(source.Manifest.Cluster)
	laterStatesMissing := x.partial && (x.promotion < x.view.Promotions.Number() || c != nil && source.Manifest.Epoch < uint64(c.Epoch))
	if err := x.send(&perdurepb.SiteLostResponse{Source: from}); err != nil {
		return err
	}
	of := &storeExport{export: x}
	beginStore := func(name string) error {
		err := of.flush(ctx)
		of = &storeExport{export: x, name: name, source: source, laterStatesMissing: laterStatesMissing, remains: remains[name]}
		of.options, of.meta = x.optionsFor(name), map[message.ID]messageMeta{}
		for _, stores := range later {
			if r := stores[name]; r != nil {
				of.later = append(of.later, r)
			}
		}
		return err
	}
	if err := statefile.ExportBatches(x.Transfer.ReadState(ctx, source.serverID, source.File), func(name string, b *statefile.Batch, wanted []int) error {
		wanted = slices.DeleteFunc(wanted, func(i int) bool { return !source.lost(name, b.First+message.ID(i)) })
		if len(wanted) == 0 {
			return nil
		}
		if name != of.name {
			if err := beginStore(name); err != nil {
				return err
			}
		}
		return of.addBatch(ctx, b, wanted)
	}); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(remains)) {
		if err := beginStore(name); err != nil {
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

// readError returns the error of an export that has ended within a state.
func (x *export) readError(ctx context.Context, source *lostSource, err error) error {
	if x.failed != nil || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), x.failed)
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "the export is incomplete, because file %s of server %s cannot be read: %v; try again", source.File, source.server, fault.Plain(err))
}
