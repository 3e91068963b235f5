package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm"
)

// RealmMode is the engine of the realm group, whatever the modes of the clusters.
const RealmMode = realm.Sync

// Engines are the log engines of a server: one for each durability mode, so that one
// sync serves all groups of that mode.
type Engines struct {
	dir       string
	networkFS bool
	divisor   int
	logger    *slog.Logger
	members   members
	opened    time.Time

	everOpened sync.Map // the engines by mode, for watch.go

	mu       sync.Mutex
	byMode   map[realm.Durability]*raftlog.Engine
	closed   map[realm.Durability]bool // the engine does not open, because its data is damaged
	interval time.Duration             // of the async engine; 0 is its default
	noted    map[uint64]bool           // contents of copiesFile; nil before it was read
	// there holds the copies that each engine has or once had. Only this object creates
	// and removes copies, so it asks each engine once.
	there map[realm.Durability]map[uint64]bool
}

// OpenEngines opens the engine of the realm group in dir, which locks the directory. networkFS allows a network
// file system. divisor is [raftlog.Options.Divisor].
func OpenEngines(dir string, networkFS bool, divisor int, logger *slog.Logger) (*Engines, error) {
	e := &Engines{
		dir: dir, networkFS: networkFS, divisor: divisor, logger: logger, opened: time.Now(),
		byMode: map[realm.Durability]*raftlog.Engine{}, closed: map[realm.Durability]bool{}, there: map[realm.Durability]map[uint64]bool{},
	}
	if _, err := e.engine(RealmMode); e.closed[RealmMode] {
		return nil, fmt.Errorf("%w; %s", err, e.moveAway(RealmMode))
	} else if err != nil {
		return nil, err
	}
	return e, nil
}

// copiesFile lists the copies that the engines of this directory hold. An engine knows
// its own copies, but its directory can be lost separately, or its disk not be mounted.
// This list prevents an empty engine from taking its place.
const copiesFile = "copies.json"

// Modes has the mode of the engine for each durability.
var Modes = map[realm.Durability]raftlog.Mode{
	realm.Memory: raftlog.Memory, realm.Async: raftlog.Async, realm.Sync: raftlog.Sync,
}

// engine returns the engine of a mode, which is opened when first needed.
func (e *Engines) engine(d realm.Durability) (*raftlog.Engine, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if eng := e.byMode[d]; eng != nil {
		return eng, nil
	}
	if len(e.byMode) == 0 {
		e.makePrivate()
	}
	eng, err := raftlog.Open(raftlog.Options{
		Dir: filepath.Join(e.dir, d.String()), Mode: Modes[d], Logger: e.logger.With("engine", d.String()), AllowNetworkFS: e.networkFS,
		Members: &e.members, Divisor: e.divisor,
	})
	if e.closed[d] = errors.Is(err, raftlog.ErrCorrupt); err != nil {
		return nil, err
	}
	e.byMode[d] = eng
	e.everOpened.Store(d, eng)
	return eng, nil
}

// moveAway is the advice for an engine with damage that no repair covers.
func (e *Engines) moveAway(d realm.Durability) string {
	return fmt.Sprintf("stop the server, move the directory %s away, and start it again; its services then copy their data from other servers, "+
		"and a cluster without another copy needs a backup, or the messages that perdure state salvage finds in that directory", filepath.Join(e.dir, d.String()))
}

// Broken says why an engine can keep no new replica, and what the operator must do. It returns "" for a sound engine.
func (e *Engines) Broken(d realm.Durability) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if eng := e.byMode[d]; e.closed[d] || eng != nil && eng.Broken() {
		return "its disk has damage that no repair covers; " + e.moveAway(d)
	}
	return ""
}

// makePrivate closes the directories of all engines to other users. Earlier versions left them open,
// and an operator may have made them as mount points.
func (e *Engines) makePrivate() {
	const others = 0o077
	for d := range Modes {
		dir := filepath.Join(e.dir, d.String())
		info, err := os.Stat(dir)
		if err != nil || info.Mode()&others == 0 {
			continue // the engine creates a missing directory, and reports other errors
		}
		if err := os.Chmod(dir, info.Mode()&^others); err != nil {
			e.logger.Warn("other users of this machine may read messages; give the directory to the server's user, or run chmod go= on it", "dir", dir, "err", err)
		}
	}
}

// CopyID identifies a replica's copy in an engine: two replicas of one group may be on
// one server.
func CopyID(group, replica uint64) uint64 { return group<<16 | replica&0xffff }

// NewCopy is a copy to be made.
type NewCopy struct {
	ID, Replica uint64
	Voters      []uint64
}

// Create makes those copies that do not exist and never did.
func (e *Engines) Create(d realm.Durability, copies ...NewCopy) error {
	eng, err := e.engine(d)
	if err != nil {
		return err
	}
	made := make([]uint64, 0, len(copies))
	for _, c := range copies {
		var there bool
		if there, err = e.Exists(d, c.ID); err != nil {
			break
		}
		if !there {
			_, err = eng.Create(c.ID, raftlog.Copy{ReplicaID: c.Replica, Voters: c.Voters})
			if e.made(d, c.ID, err); err != nil {
				break
			}
		}
		made = append(made, c.ID)
	}
	// The process may end after it made a copy and before it listed it. So existing
	// copies are listed again before they are used.
	return errors.Join(err, e.Record(true, made...))
}

// ErrNumberUsed means that a group has to give a new replica another id.
var ErrNumberUsed = errors.New("this directory has a copy from an earlier epoch under the same number")

// Free returns an error unless a new replica can have this copy. In each epoch, a group
// assigns the same numbers to its replicas, and the copies of earlier epochs may still be
// here.
func (e *Engines) Free(d realm.Durability, id uint64) error {
	there, err := e.Exists(d, id)
	if there {
		return fmt.Errorf("%w: %d", ErrNumberUsed, id)
	}
	return err
}

// made records the result of making a copy. If another copy failed meanwhile, it
// records nothing, and the engine is asked again.
func (e *Engines) made(d realm.Durability, id uint64, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch there := e.there[d]; {
	case err != nil:
		e.there[d] = nil // only the engine knows how far it came
	case there != nil:
		there[id] = true
	}
}

// Exists reports whether a copy exists or once existed. It returns an error if the copy
// is listed and its engine does not know it. A copy must be listed before it is used.
func (e *Engines) Exists(d realm.Durability, id uint64) (bool, error) {
	eng, err := e.engine(d)
	if err != nil {
		return false, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.there[d] == nil {
		groups, err := eng.Groups()
		if err != nil {
			return false, err
		}
		there := make(map[uint64]bool, len(groups))
		for _, g := range groups {
			there[g.ID] = true
		}
		e.there[d] = there
	}
	if e.there[d][id] {
		return true, nil
	}
	noted, err := e.readNotes()
	if err == nil && noted[id] {
		err = fmt.Errorf("%w: the local copy of group %d is in %s, and not in its engine's directory; is a disk not mounted?",
			cluster.ErrMayHaveForgotten, id, filepath.Join(e.dir, copiesFile))
	}
	return false, err
}

// Record adds copies to the list or removes them from it, durably.
func (e *Engines) Record(there bool, ids ...uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	noted, err := e.readNotes()
	if err != nil || !slices.ContainsFunc(ids, func(id uint64) bool { return noted[id] != there }) {
		return err
	}
	next := maps.Clone(noted)
	for _, id := range ids {
		if there {
			next[id] = true
		} else {
			delete(next, id)
		}
	}
	data, err := json.Marshal(slices.Sorted(maps.Keys(next)))
	if err != nil {
		return err
	}
	if err := WriteFile(e.dir, copiesFile, data); err != nil {
		return err
	}
	e.noted = next
	return nil
}

// readNotes returns the list. mu is held.
func (e *Engines) readNotes() (map[uint64]bool, error) {
	if e.noted != nil {
		return e.noted, nil
	}
	path := filepath.Join(e.dir, copiesFile)
	list := []uint64{}
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("data: %s cannot be read: %w; check that all disks of the data directory are mounted, "+
			"and delete that file; the server writes it again", path, err)
	}
	e.noted = make(map[uint64]bool, len(list))
	for _, id := range list {
		e.noted[id] = true
	}
	return e.noted, nil
}

// repairPatience is how long after its start a server waits for the members that may have an entry without which a replica
// cannot start. They may be starting too. Afterwards it gives the copy up.
const repairPatience = 30 * time.Second

// Open returns the log of a copy. It refuses a copy that may have lost data, because
// its replica must not take part. It returns raftlog.ErrRepairWaits if the replica can start only after a repair.
func (e *Engines) Open(d realm.Durability, id uint64) (*raftlog.Log, error) {
	log, err := e.Log(d, id)
	if err != nil {
		return nil, err
	}
	if err := log.MayHaveForgotten(); err != nil {
		return log, err
	}
	return log, log.RepairUnapplied(time.Since(e.opened) < repairPatience)
}

// Log returns the log of a copy, which may have lost data.
func (e *Engines) Log(d realm.Durability, id uint64) (*raftlog.Log, error) {
	eng, err := e.engine(d)
	if err != nil {
		return nil, err
	}
	log, err := eng.Open(id)
	if err != nil {
		return nil, fmt.Errorf("open the local copy of group %d: %w", id, err)
	}
	return log, nil
}

// Remove deletes a copy.
func (e *Engines) Remove(d realm.Durability, id uint64) error {
	eng, err := e.engine(d)
	if err != nil {
		return err
	}
	if err := eng.Remove(id); err != nil {
		return err
	}
	e.mu.Lock()
	delete(e.there[d], id)
	e.mu.Unlock()
	return e.Record(false, id)
}

// Of returns the copies of a cluster that exist or once existed.
func (e *Engines) Of(d realm.Durability, cluster uint64) (ids []uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id := range e.there[d] {
		if id>>16 == cluster {
			ids = append(ids, id)
		}
	}
	return ids
}

// Find returns the listed copies for which wanted returns true, by the mode of their engine. It
// opens only the engines that this directory already has. No engine knows the copies in nowhere:
// their disk is lost, or the process ended while it removed them.
func (e *Engines) Find(wanted func(id uint64) bool) (found map[realm.Durability][]uint64, nowhere []uint64, err error) {
	e.mu.Lock()
	noted, err := e.readNotes()
	e.mu.Unlock()
	found = map[realm.Durability][]uint64{}
	for id := range noted {
		if !wanted(id) {
			continue
		}
		unknown := true
		for d := range Modes {
			if _, err := os.Stat(filepath.Join(e.dir, d.String())); err != nil {
				continue
			}
			there, err := e.Exists(d, id)
			if there {
				found[d] = append(found[d], id)
			}
			unknown = unknown && errors.Is(err, cluster.ErrMayHaveForgotten)
		}
		if unknown {
			nowhere = append(nowhere, id)
		}
	}
	return found, nowhere, err
}

// Hurry gives engines that wait for disk space a time limit. After that, a write
// without room ends the process. stop cancels the limit.
func (e *Engines) Hurry(after time.Duration) (stop func()) {
	open := e.Opened() // close holds the lock while it waits
	timer := time.AfterFunc(after, func() {
		for _, eng := range open {
			eng.EndPatience()
		}
	})
	return func() { timer.Stop() }
}

// Close stops all engines cleanly. The caller closes their groups first.
func (e *Engines) Close() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	var errs []error
	for _, d := range []realm.Durability{realm.Memory, realm.Async, realm.Sync} {
		if eng := e.byMode[d]; eng != nil {
			errs = append(errs, eng.Close())
		}
	}
	e.byMode = nil
	return errors.Join(errs...)
}

// Opened returns the engines that are open, by mode.
func (e *Engines) Opened() map[realm.Durability]*raftlog.Engine {
	e.mu.Lock()
	defer e.mu.Unlock()
	return maps.Clone(e.byMode)
}

// Syncs counts the syncs of all engines.
func (e *Engines) Syncs() uint64 {
	var n uint64
	for d := range Modes {
		if eng := e.watched(d); eng != nil { // a status must not wait for a disk
			n += eng.Syncs()
		}
	}
	return n
}

// SetSyncInterval sets the interval of the async engine, which all async clusters on
// this server share: the shortest that any of them asks for.
func (e *Engines) SetSyncInterval(interval time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if eng := e.byMode[realm.Async]; eng != nil && interval != e.interval {
		e.interval = interval
		eng.SetSyncInterval(interval)
	}
}

// Space returns how much room the disk of an engine has. An engine that is not open
// needs none.
func (e *Engines) Space(d realm.Durability) cluster.Space {
	e.mu.Lock()
	defer e.mu.Unlock()
	if eng := e.byMode[d]; eng != nil {
		return eng.Space()
	}
	return cluster.SpaceEnough
}

// Full returns the durabilities for which the disk has no room.
func (e *Engines) Full() (short []realm.Durability) {
	for _, d := range []realm.Durability{realm.Memory, realm.Async, realm.Sync} {
		if e.Space(d) != cluster.SpaceEnough {
			short = append(short, d)
		}
	}
	return short
}

// Position returns the term and index of the last entry of a copy. allowed reports whether
// the durability mode allows the loss that the copy suffered.
func (e *Engines) Position(d realm.Durability, copyID uint64) (term, last uint64, allowed bool) {
	if there, err := e.Exists(d, copyID); err != nil || !there {
		return 0, 0, false
	}
	log, err := e.Log(d, copyID)
	if err != nil {
		return 0, 0, false
	}
	if last, err = log.LastIndex(); err == nil {
		term, err = log.Term(last)
	}
	if err != nil {
		return 0, 0, false
	}
	return term, last, log.LossAllowed()
}

// Astray is [raftlog.Log.Astray] for a copy that may be missing.
func (e *Engines) Astray(d realm.Durability, copyID uint64) bool {
	log, err := e.Log(d, copyID)
	return err == nil && log.Astray()
}
