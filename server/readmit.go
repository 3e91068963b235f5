package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

// A service whose copy may have forgotten something returns with a new replica: see
// package cluster, membership.go. This file has the servers' part. The server of the lost
// replica asks the leader of the cluster for a new replica id, records it, makes an empty
// copy under that id, and starts the replica.

// seatsFile records the replicas of this directory that have taken over a seat. Without
// an entry, the replica of a service has the id that the realm assigned. An entry is
// written before its copy is made, so no copy is ever made twice under one id.
const seatsFile = "seats.json"

// startEmpty is the last advice for a data directory that cannot be used.
const startEmpty = "move the directory away and start with an empty one; the server then copies its data from the others, and a cluster without another copy begins empty"

// takenSeat is an entry of seatsFile.
type takenSeat struct {
	Cluster uint64 `json:"cluster,string"`
	Seat    uint64 `json:"seat,string"` // the replica id that the realm assigned
	Replica uint64 `json:"replica,string"`
}

// seats is the content of seatsFile.
type seats struct {
	dir string

	mu    sync.Mutex
	taken map[[2]uint64]uint64 // cluster, seat -> replica

}

func openSeats(dir string) (*seats, error) {
	s := &seats{dir: dir, taken: map[[2]uint64]uint64{}}
	path := filepath.Join(dir, seatsFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	var list []takenSeat
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("data: %s cannot be read: %w; restore it from a backup of the directory, or %s", path, err, startEmpty)
	}
	for _, t := range list {
		s.taken[[2]uint64{t.Cluster, t.Seat}] = t.Replica
	}
	return s, nil
}

// replica returns the id of the replica that has a seat on this server.
func (s *seats) replica(cluster, seat uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id, ok := s.taken[[2]uint64{cluster, seat}]; ok {
		return id
	}
	return seat
}

// of returns the replicas that have taken over a seat of a cluster, by seat.
func (s *seats) of(cluster uint64) map[uint64]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[uint64]uint64{}
	for key, replica := range s.taken {
		if key[0] == cluster {
			found[key[1]] = replica
		}
	}
	return found
}

// take records that a replica takes over a seat; 0 removes the record.
func (s *seats) take(cluster, seat, replica uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, key := maps.Clone(s.taken), [2]uint64{cluster, seat}
	if next[key] == replica {
		return nil
	}
	if next[key] = replica; replica == 0 {
		delete(next, key)
	}
	list := make([]takenSeat, 0, len(next))
	for key, id := range next {
		list = append(list, takenSeat{key[0], key[1], id})
	}
	slices.SortFunc(list, func(a, b takenSeat) int {
		return slices.Compare([]uint64{a.Cluster, a.Seat}, []uint64{b.Cluster, b.Seat})
	})
	data, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return err
	}
	if err := writeFile(s.dir, seatsFile, data); err != nil {
		return err
	}
	s.taken = next
	return nil
}

// readmitPatience bounds the request for a new replica. The leader answers when a majority
// has the entry that admits it.
const readmitPatience = 10 * time.Second

// readmitAll asks for new replicas in place of those that may have forgotten something. If
// no leader can admit them, it has the cluster formed again. This runs in the background,
// because a cluster without a leader does not answer.
//
// Only a pass of the reconciler makes a seat busy, and passes leave a lost service alone while
// its seat is busy. So a pass never sees a seat whose copies are half replaced.
func (r *reconciler) readmitAll(ctx context.Context, v *catalog.View, list []*hosted) {
	for _, h := range list {
		c := v.ClusterByID(h.cluster)
		if !h.lost() && !h.unheard() || !r.server.readmitting.begin([2]uint64{h.cluster, h.replica}) {
			continue
		}
		if r.server.seats.replica(h.cluster, h.replica) != h.id { // it got a new replica since the list was made
			r.server.readmitting.end([2]uint64{h.cluster, h.replica})
			continue
		}
		r.server.wg.Go(func() {
			var again bool
			if h.lost() {
				again = r.readmit(ctx, v, c, h)
			} else if again = r.leaveRetired(ctx, c, h); !again && h.stranded() {
				r.leaveStranded(ctx, c, h)
			}
			r.server.readmitting.end([2]uint64{h.cluster, h.replica})
			if again {
				r.server.wakeReconciler.send()
			}
		})
	}
}

// readmit asks for a new replica for a lost service. It reports whether the next pass is due.
func (r *reconciler) readmit(ctx context.Context, v *catalog.View, c *catalog.ClusterView, h *hosted) (again bool) {
	logger := r.server.logger.With("cluster", c.Name, "service", h.name)
	asking, cancel := context.WithTimeout(ctx, readmitPatience)
	defer cancel()
	got, err := r.server.askForReplica(asking, c, h.replica)
	if err == nil {
		err = r.server.newReplica(h, c, got)
	}
	if err == nil {
		logger.Info("service returns with a new replica", "replica", got.Replica)
		return true
	}
	logger.Debug("no new replica yet", "err", err)
	forming, cancel := context.WithTimeout(ctx, formAgainPatience)
	defer cancel()
	why := r.formAgain(forming, v, c, h)
	h.waitsFor.Store(&why)
	if !errors.Is(h.err, errLate) && stays(c, h.replica) {
		return false
	}
	pause(ctx, reconcileEvery) // it may wait for long, while others get their copies
	return true
}

// unheard reports whether the service has a replica that took over its seat, and that knows no
// leader.
func (h *hosted) unheard() bool {
	if h.id == h.replica || !h.running() {
		return false
	}
	leader, _ := h.group.Leader()
	return leader == 0
}

// leaveRetired ends the replica of a service if the group has replaced it, and reports whether it
// did. The service then asks for another one. A leader replaces a replica that runs if it gets an
// earlier request of the same server late. Nobody tells that replica: it only hears no leader.
func (r *reconciler) leaveRetired(ctx context.Context, c *catalog.ClusterView, h *hosted) bool {
	if !stays(c, h.replica) || !r.server.isRetired(ctx, c, h.id) {
		return false
	}
	if _, err := r.end(ctx, c, h.replica); err != nil {
		return false
	}
	r.server.logger.Warn("the cluster has replaced the replica of a service, which asks for another one", "cluster", c.Name, "service", h.name, "replica", h.id)
	return true
}

// retirement asks whether a group has replaced a replica.
type retirement struct {
	Cluster uint64 `json:"cluster,string"`
	Replica uint64 `json:"replica,string"`
}

// isRetired reports whether some server of a cluster knows that the group has replaced a replica.
func (s *Server) isRetired(ctx context.Context, c *catalog.ClusterView, replica uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, featurePatience)
	defer cancel()
	answers := gather(maps.Keys(replicaServers(c)), func(server uint64) (bool, error) { return retiredCall.ask(ctx, s, server, retirement{c.ID, replica}) })
	return slices.Contains(slices.Collect(maps.Values(answers)), true)
}

// onRetired answers a server whose replica hears no leader.
func (s *Server) onRetired(ctx context.Context, m retirement) (bool, error) {
	return slices.ContainsFunc(s.of(m.Cluster), func(h *hosted) bool { return h.running() && h.group.Retired(ctx, m.Replica) }), nil
}

// settle finds out whether the others count on the replicas that have taken over a seat
// here. A replica campaigns with the configuration that it has applied. If the next server
// fails before the last replica has applied the new one, the group may find no leader. So
// this server is not ready before that: whoever restarts servers in turn waits for it. A
// server that does not answer is not waited for.
func (r *reconciler) settle(ctx context.Context, v *catalog.View, list []*hosted) {
	for _, h := range list {
		if h.id == h.replica || h.settled.Load() || !h.running() || !slices.Contains(h.group.Voters(), h.id) {
			continue
		}
		settled := true
		c := v.ClusterByID(h.cluster)
		for seat, m := range r.server.askMembers(ctx, c) {
			settled = settled && (m.Lost || !votes(c, seat) || slices.Contains(m.Voters, h.id))
		}
		if h.settled.Store(settled); !settled {
			time.AfterFunc(settleEvery, r.server.wakeReconciler.send)
		} else {
			r.server.noteRejoined(h, c.Name)
		}
	}
}

// settleEvery is how often the others are asked whether they count on a new replica.
const settleEvery = 50 * time.Millisecond

// newReplica makes the copy of a replica that takes over the seat of a service.
func (s *Server) newReplica(h *hosted, c *catalog.ClusterView, got readmitted) error {
	if err := s.engines.free(h.durability, copyID(c.ID, got.Replica)); err != nil {
		return err
	}
	if err := s.seats.take(c.ID, h.replica, got.Replica); err != nil {
		return err
	}
	if err := s.engines.create(h.durability, newCopy{id: copyID(c.ID, got.Replica), replica: got.Replica, voters: got.Founders}); err != nil {
		return err
	}
	if err := s.engines.remove(h.durability, h.copy); err != nil {
		s.logger.Warn("the copy of a replaced replica was not removed", "cluster", c.Name, "service", h.name, "err", err)
	}
	return nil
}

// readmission is the request for a new replica.
type readmission struct {
	Cluster uint64 `json:"cluster,string"`
	Seat    uint64 `json:"seat,string"`
}

// readmitted is the answer of the leader.
type readmitted struct {
	Replica uint64 `json:"replica,string"`
	// Founders are the first voters of the group: its log begins with them.
	Founders []uint64 `json:"founders"`
}

// askForReplica asks the servers of a cluster, one of which leads it, for a new replica.
func (s *Server) askForReplica(ctx context.Context, c *catalog.ClusterView, seat uint64) (readmitted, error) {
	var errs []error
	for _, svc := range c.All() { // this server may have another service of the cluster
		got, err := readmitCall.ask(ctx, s, svc.ServerID, readmission{c.ID, seat})
		if err == nil && got.Replica != 0 {
			return got, nil
		}
		errs = append(errs, err)
	}
	return readmitted{}, errors.Join(errs...)
}

// onReadmit answers a server that asks for a new replica.
func (s *Server) onReadmit(ctx context.Context, m readmission) (readmitted, error) {
	server := asker(ctx)
	if m.Cluster == catalog.RealmGroup {
		return s.realm.onRejoin(ctx, server)
	}
	v := s.realm.view()
	if v == nil || v.ClusterByID(m.Cluster) == nil {
		return readmitted{}, fmt.Errorf("server %s does not know cluster %d", s.config.Name, m.Cluster)
	}
	c := v.ClusterByID(m.Cluster)
	service := c.Service(m.Seat)
	if service == nil || service.ServerID != server {
		return readmitted{}, fmt.Errorf("cluster %s has no service with replica %d on server %d", c.Name, m.Seat, server)
	}
	h := s.leaderHere(c.ID)
	if h == nil {
		return readmitted{}, fmt.Errorf("server %s does not lead cluster %s", s.config.Name, c.Name)
	}
	if service.Late && c.Resizing != 0 {
		if !s.admitting.begin(c.ID) {
			return readmitted{}, fmt.Errorf("cluster %s is admitting another service", c.Name)
		}
		defer s.admitting.end(c.ID)
		if err := s.copying(ctx, c, h, m.Seat); err != nil {
			return readmitted{}, err
		}
	}
	others := map[uint64]string{}
	for _, svc := range c.All() {
		if svc.ServerID != server {
			others[svc.ServerID] = svc.ServerName
		}
	}
	if names := s.lacking(ctx, featureReadmit, others, askAlways); len(names) > 0 {
		return readmitted{}, fmt.Errorf("a new replica needs all servers of cluster %s; these do not answer, or must be upgraded first: %s", c.Name, strings.Join(names, ", "))
	}
	h.group.Place(members(c))
	id, err := uint64(0), error(nil)
	if service.Reader {
		id, err = h.group.AdmitReader(ctx, m.Seat, cmp.Or(c.Resizing, v.Revision))
	} else {
		id, err = h.group.Readmit(ctx, m.Seat)
	}
	if err != nil {
		return readmitted{}, err
	}
	log, err := s.engines.log(h.durability, h.copy)
	if err != nil {
		return readmitted{}, err
	}
	s.logger.Info("new replica admitted", "cluster", c.Name, "service", service.Name, "replica", id)
	return readmitted{id, log.Copy().Voters}, nil
}

// The calls with which servers repair a cluster.
const (
	retiredCall   = peerCall[retirement, bool](callRetired)
	rescueCall    = peerCall[rescue, rescued](callRescue)
	copyStateCall = peerCall[stateCopy, none](callCopyState)
)

func (s *Server) serveRepair() {
	readmitCall.serve(s, s.onReadmit)
	retiredCall.serve(s, s.onRetired)
	rescueCall.serve(s, s.onRescue)
	copyStateCall.serve(s, func(ctx context.Context, m stateCopy) (none, error) { return none{}, s.onCopyState(ctx, m) })
}

// repairPass does the repairs that are due for the services of a view. Only the reconciler calls it, once in each pass.
func (r *reconciler) repairPass(ctx context.Context, v *catalog.View, list []*hosted) {
	r.readmitAll(ctx, v, list)
	r.settle(ctx, v, list)
	r.resize(ctx, v, list)
	r.begin(ctx, v, list)
	r.sweep(ctx, v, list)
	r.tidy(v, list)
	r.retireAll(ctx, v)
	r.watchCore(v)
}
