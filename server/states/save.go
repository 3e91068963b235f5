package states

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Save saves the state of the service t for a client. send sends a frame.
func (s *States) Save(ctx context.Context, t *Target, m *perdurepb.SaveClusterRequest, send func(*perdurepb.SaveClusterResponse) error) error {
	v := &saving{s: s, t: t, m: m}
	var saved *perdurepb.StateSaved
	room, pace := watchRoom(func() (uint64, bool) {
		if t.Cluster.Durability == realm.Memory {
			return 0, false
		}
		return freeBytes(s.options.LogDir)
	}), &readPace{}
	watch := func() error {
		if t.Hung != nil {
			if f := t.Hung(); f != nil { // the reports of progress would keep the client here
				return f
			}
		}
		return room.check()
	}
	err := s.call(ctx, func() error { return send(&perdurepb.SaveClusterResponse{Progress: v.progress()}) }, watch,
		func(ctx context.Context, turn func(func() error) error) (err error) {
			v.send = func(chunk []byte) error {
				began := time.Now()
				if err := turn(func() error { return send(&perdurepb.SaveClusterResponse{Chunk: chunk}) }); err != nil {
					return err
				}
				return pace.sent(len(chunk), time.Since(began))
			}
			saved, err = v.run(ctx)
			return err
		})
	if err == nil {
		err = send(&perdurepb.SaveClusterResponse{Saved: saved, Progress: v.progress()})
	}
	return err
}

// SaveLast saves the last state of a service that runs alone, because its epoch has ended. It
// returns the hash of the state.
func (s *States) SaveLast(ctx context.Context, t *Target, file string) (hash string, err error) {
	v := &saving{s: s, t: t, m: &perdurepb.SaveClusterRequest{Online: true, ToServer: true}, own: true, last: true, file: file}
	return v.hash(ctx)
}

// hash saves the state, and returns its hash.
func (v *saving) hash(ctx context.Context) (string, error) {
	saved, err := v.run(ctx)
	if err != nil {
		return "", err
	}
	manifest := &statefile.Manifest{}
	if err := json.Unmarshal(saved.GetManifest(), manifest); err != nil {
		return "", err
	}
	return manifest.StateHash, nil
}

// saving is one state that is being saved. The progress counters are read concurrently.
type saving struct {
	s    *States
	t    *Target
	m    *perdurepb.SaveClusterRequest
	file string // its name in the state directory, if not the usual one
	own  bool   // a file of the server's own, for which no client waits
	last bool   // the state is the last one of its epoch, so nobody can end a load in it
	send func(chunk []byte) error

	scheduled bool   // a scheduled backup
	doubt     string // why the state may lack confirmed messages

	bytes, messages, total atomic.Uint64
}

func (v *saving) progress() *perdurepb.StateProgress {
	return &perdurepb.StateProgress{Bytes: v.bytes.Load(), Messages: v.messages.Load(), TotalMessages: v.total.Load()}
}

// run saves the state of the service as of the last applied entry. It reads an image
// that does not change while the service continues.
func (v *saving) run(ctx context.Context) (*perdurepb.StateSaved, error) {
	if err := v.await(ctx); err != nil {
		return nil, err
	}
	if !v.own {
		select {
		case v.s.Saves <- struct{}{}:
			defer func() { <-v.s.Saves }()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	capture, err := v.t.Group.Capture(ctx)
	if err != nil {
		return nil, err
	}
	breathe := func() error { return context.Cause(ctx) }
	if v.m.GetOnline() {
		breathe = v.s.paced(ctx) // leave processor time for clients
	}
	image, err := service.OpenImage(capture, breathe)
	if err != nil {
		return nil, err
	}
	defer func() { _ = image.Close() }() // it was only read
	image.Told = func(written, total uint64) {
		v.messages.Store(written)
		v.total.Store(total)
	}
	if err := v.assume(ctx, image); err != nil {
		return nil, err
	}
	if err := v.check(image); err != nil {
		return nil, err
	}
	saved, err := v.write(image)
	index, lost := fault.LostEntry(err)
	switch {
	case !lost:
		return saved, err
	case !v.own || v.scheduled:
		return nil, fault.Lost(image.Machine().InEntries(index))
	}
	if err := v.shedLost(image); err != nil {
		return nil, err
	}
	v.bytes.Store(0)
	return v.write(image)
}

// write writes an image into the file, or to the client.
func (v *saving) write(image *service.Image) (*perdurepb.StateSaved, error) {
	about := statefile.Manifest{Cluster: v.t.Cluster.Name, Epoch: uint64(v.t.Cluster.Epoch), Definition: v.s.definition(v.t.Cluster, image.Machine())}
	about.Term = v.t.Term
	at := v.t.Ending
	if image.Machine().Level() >= store.LevelSteady {
		own := v.s.place(v.t.Cluster)
		about.ClusterID = clusterID(own)
		if at == nil && image.Machine().Suspended() { // a running cluster also has leases, which a later load would lose unseen
			at = &own
		}
	}
	if at != nil {
		about.Lineages = image.Machine().Lineages(*at)
		maps.DeleteFunc(about.Lineages, func(name string, _ uint64) bool { return !v.has(name) })
	}
	out := newChunked(&v.bytes, v.send)
	saved := &perdurepb.StateSaved{Server: v.s.options.Server, Service: v.t.Service, Doubt: cmp.Or(v.doubt, v.t.Doubt)}
	done := func(err error) error { return err }
	if v.m.GetToServer() && v.file == "" && image.Machine().LastLoad() == 0 {
		err := v.s.keepPassedOver(v.t.Cluster, v.t.Service)
		if err != nil {
			return nil, err
		}
	}
	if v.m.GetToServer() {
		saved.File = cmp.Or(v.file, fileName(v.t.Cluster.Name, v.t.Service))
		f, end, err := v.s.dir.create(saved.File)
		if err != nil {
			return nil, err
		}
		out.put, done = v.s.dir.into(f, saved.File), end
	}
	manifest, totals, err := image.Save(out, about, v.m.GetStores()...)
	if err == nil {
		err = out.flush()
	}
	if err == nil && v.m.GetToServer() {
		v.s.starts.saves(v.t.Cluster, saved.File, manifest.StateHash)
	}
	if err := done(err); err != nil {
		return nil, err
	}
	v.s.options.Logger.Info("cluster saved", "cluster", v.t.Cluster.Name, "service", v.t.Service, "file", saved.File, "bytes", totals.Size, "applied", manifest.Applied, "hash", manifest.StateHash)
	if v.doubt != "" {
		v.s.options.Logger.Warn("the saved state may lack confirmed messages", "cluster", v.t.Cluster.Name, "service", v.t.Service, "why", v.doubt)
	}
	_, messages, _, _ := manifest.Totals()
	v.s.options.Events.Add(eventlog.StateSaved, v.t.Cluster.Name, "service %s saved %s of cluster %s to %s", v.t.Service, usertext.Count(messages, "message"), v.t.Cluster.Name, cmp.Or(saved.File, "a client"))
	image.Told(messages, messages)
	saved.Bytes, saved.Sha256 = uint64(totals.Size), out.sum.Sum(nil)
	saved.Manifest, err = json.Marshal(manifest)
	return saved, err
}

// await waits until the service has the state that is to be saved. The leader also waits
// until every delivery from before the suspension is settled or taken back.
func (v *saving) await(ctx context.Context) error {
	if v.last {
		return nil // the service runs alone, and the caller knows that
	}
	if err := v.reach(ctx, v.m.GetApplied()); err != nil {
		return err
	}
	if err := v.complete(ctx); err != nil || v.m.GetOnline() {
		return err
	}
	if !v.t.Suspended() {
		return v.notSuspended()
	}
	if !v.t.Group.Leads() {
		return nil
	}
	_, err := v.t.AwaitQuiet(ctx)
	return err
}

// reach waits until the service has applied an entry.
func (v *saving) reach(ctx context.Context, entry uint64) error {
	for end := time.Now().Add(appliedPatience); ; {
		var applied uint64
		if err := v.t.Do(ctx, func(svc *service.Core) { applied = svc.Applied() }); err != nil {
			return err
		}
		if applied >= entry {
			return nil
		}
		if !time.Now().Before(end) {
			return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s of cluster %s is behind: it has applied %d of the %d entries to save, and did not catch up within %v", v.t.Service, v.t.Cluster.Name, applied, entry, appliedPatience)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(appliedEvery): // poll, because applying causes no notification; a follower learns of commits with the next heartbeat
		}
	}
}

// How often, and for how long, a service is asked for its applied index.
const (
	appliedEvery    = 20 * time.Millisecond
	appliedPatience = 30 * time.Second
)

func (v *saving) notSuspended() *fault.Fault {
	name := v.t.Cluster.Name
	return fault.Newf(perdurepb.Reason_REASON_NOT_SUSPENDED, "cluster %s is not suspended, and would change while it is saved; run perdure cluster suspend %s first", name, name)
}

// assume gives the image the stores and durables of the revision that the client asks for. A
// suspended cluster adopts no definition that deletes or moves something, so it may have others.
func (v *saving) assume(ctx context.Context, image *service.Image) error {
	m, want := image.Machine(), v.m.GetRevision()
	switch load, _ := m.Load(); {
	case want == 0 || m.Revision() == want || load != 0: // check refuses a load
		return nil
	case m.Revision() > want:
		return fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "cluster %s has adopted revision %v, so it cannot be saved with revision %v; "+
			"read the definition again",
			v.t.Cluster.Name, usertext.Revision(m.Revision()), usertext.Revision(want))
	}
	return v.withRoom(ctx, func() error { return m.Assume(v.t.Definition) })
}

// check checks in the image itself whether the state may be saved.
func (v *saving) check(image *service.Image) error {
	m := image.Machine()
	if !v.m.GetOnline() && !m.Suspended() {
		return v.notSuspended()
	}
	if load, _ := m.Load(); load != 0 && !v.last {
		return fault.Newf(perdurepb.Reason_REASON_LOADING, "a state is being loaded into cluster %s: repeat that load, or end it with perdure cluster load %s --abort", v.t.Cluster.Name, v.t.Cluster.Name)
	}
	var names []string
	for _, st := range m.Stats() {
		names = append(names, st.Name)
	}
	for _, name := range v.m.GetStores() {
		if _, ok := m.StoreByName(name); !ok {
			return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "cluster %s has no store %q%s", v.t.Cluster.Name, name, fault.Suggest(name, names))
		}
	}
	return nil
}

// definition returns the cluster's part of the realm definition, for people who read
// the file. It omits stores that the state does not have yet: the file would seem to lack them.
func (s *States) definition(c *catalog.ClusterView, m *store.Machine) string {
	v, _ := s.options.Realm()
	if v.Realm == nil {
		return ""
	}
	defined := v.Realm.Cluster(c.Name)
	if defined == nil {
		return ""
	}
	alone := *defined
	alone.PartOf = ""
	alone.Stores = slices.DeleteFunc(slices.Clone(alone.Stores), func(st realm.Store) bool {
		_, has := m.StoreByName(st.Name)
		return !has
	})
	part := &realm.Realm{Name: v.Realm.Name, Clusters: []realm.Cluster{alone}}
	if len(alone.Sites) > 0 {
		part.Sites = v.Realm.Sites
	}
	text, err := realm.Marshal(part)
	if err != nil {
		s.options.Logger.Error("definition not written into a state file", "cluster", c.Name, "err", err)
	}
	return string(text)
}
