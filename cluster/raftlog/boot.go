package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/perdure/perdure/cluster/journal"
)

const lockFile = "LOCK"

// Open opens the engine in o.Dir, or creates it. It returns ErrLocked if another
// engine uses the directory. When it returns, all recovered data is on disk, and the
// mark of a clean stop is removed.
func Open(o Options) (*Engine, error) {
	o.setDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	e := &Engine{opts: o}
	e.mu.logs = map[uint64]*Log{}
	e.mu.existed = map[uint64]bool{}
	e.cache.budget = o.CacheBytes
	e.disk = newDisk(&e.opts)
	if err := makeDir(e.disk, o.Dir); err != nil {
		return nil, markReadOnly(o.Dir, err)
	}
	if err := e.checkFS(); err != nil {
		return nil, err
	}
	if o.SegmentBytes == 0 {
		e.opts.SegmentBytes = segmentFor(o.FS, o.Dir)
	}
	lock, err := e.disk.Lock(e.disk.PathJoin(o.Dir, lockFile))
	if err != nil {
		return nil, notLocked(o.Dir, err)
	}
	e.lock = lock
	if err := e.boot(); err != nil {
		e.disk.spares.close()
		if e.shelf != nil {
			err = errors.Join(err, e.shelf.close())
		}
		if e.watermark != nil {
			err = errors.Join(err, e.watermark.close())
		}
		return nil, errors.Join(err, lock.Close())
	}
	e.disk.patient.Store(true)
	if o.Mode == Sync {
		e.queue = newQueue(e)
	}
	e.interval.Store(int64(o.SyncInterval))
	e.stop = e.startTimer()
	return e, nil
}

// segmentFor returns the size of a segment: a small disk has at least sixteen, so that
// the reserve leaves most of it to messages.
func segmentFor(fs vfs.FS, dir string) int64 {
	size := int64(journal.DefaultSegmentBytes)
	usage, err := fs.GetDiskUsage(dir)
	for err == nil && size > leastSegment && uint64(size)*16 > usage.TotalBytes {
		size /= 2
	}
	return size
}

// leastSegment is the size of a segment on the smallest disks.
const leastSegment = 1 << 20

// checkFS refuses network file systems.
func (e *Engine) checkFS() error {
	if e.opts.AllowNetworkFS || vfs.Root(e.opts.FS) != vfs.Default {
		return nil
	}
	kind, err := fileSystemOf(e.opts.Dir)
	if err != nil {
		return err
	}
	return kind.check(e.opts.Dir, e.opts.Logger)
}

// fileSystem is a kind of file system whose syncs and locks may not hold. It is zero for other kinds.
type fileSystem struct {
	name string
	// mayBeLocal says that another program provides the files, and may keep them on a local disk.
	mayBeLocal bool
}

// check refuses a network file system, and warns of one that may be such.
func (f fileSystem) check(dir string, logger *slog.Logger) error {
	switch {
	case f.mayBeLocal:
		logger.Warn("the file system of the log may lose confirmed writes; use a local disk, or allow network file systems if you know that its syncs and locks hold",
			slog.String("dir", dir), slog.String("file_system", f.name))
	case f.name != "":
		return fmt.Errorf("%w: %s is on %s: use a local disk, or allow network file systems if you know that its syncs and locks hold", ErrNetworkFS, dir, f.name)
	}
	return nil
}

// boot reads the registry, decides which copies may have forgotten something, records
// that, and opens the data.
func (e *Engine) boot() error {
	data := e.disk.PathJoin(e.opts.Dir, dataDir)
	if e.opts.Mode != Memory {
		var err error
		if e.reserve, err = openReserve(e.opts.FS, e.opts.Dir, e.opts.SegmentBytes, &e.disk.spares); err != nil {
			return err
		}
		e.disk.reserve = e.reserve
		if err := e.reclaim(data); err != nil {
			return err
		}
	}
	r, err := loadRegistry(e.disk, e.opts.Dir)
	if err != nil {
		return err
	}
	have, err := exists(e.disk, data)
	if err != nil {
		return err
	}
	if r == nil {
		if have {
			return &CorruptError{What: fmt.Sprintf("%s exists and %s does not", data, e.disk.PathJoin(e.opts.Dir, registryFile))}
		}
		r = &registry{Mode: e.opts.Mode.String(), Next: 1, Clean: true}
	}
	if r.Mode != e.opts.Mode.String() {
		return fmt.Errorf("raftlog: %s holds mode %s, and mode %s was asked for: give each mode a directory of its own", e.opts.Dir, r.Mode, e.opts.Mode)
	}
	e.mu.registry = r
	crashed := e.identify(r)
	for _, c := range r.Copies {
		e.mu.existed[c.Group] = true
	}
	// Save first. From here on a crash is not a clean stop, and every later start
	// knows which copies may have forgotten something, whatever its boot id.
	if err := r.save(e.disk, e.opts.Dir); err != nil {
		return err
	}
	if e.opts.Mode == Memory {
		e.shelf = newMemoryShelf(r.Next)
		return nil
	}
	if err := e.openData(data, have, crashed); err != nil {
		return err
	}
	e.opts.Logger.Info("log engine open", slog.String("mode", r.Mode), slog.String("dir", e.opts.Dir), slog.Int("copies", len(r.Copies)))
	return nil
}

// Reasons why a copy may have forgotten something although nothing is damaged. They are
// kept in the registry.
const (
	memoryEnded      = "its memory ended with the process that held it"
	bootUnknown      = "there was no clean stop, and it is unknown whether the machine restarted"
	machineRestarted = "there was no clean stop, and the machine has restarted since"
	gaveUp           = "its server gave it up, because its group has lost its majority"
)

// identify records the machine's boot id and the device in r. It marks the copies
// whose last writes a former boot, or a former process, may not have put on disk.
// crashed says that the last process had no clean stop, and that the machine has run since.
func (e *Engine) identify(r *registry) (crashed bool) {
	boot, err := e.opts.BootID()
	if err != nil {
		e.opts.Logger.Warn("log engine: boot id unknown, so only a clean stop is trusted", slog.Any("err", err))
		boot = ""
	}
	device := ""
	if info, err := e.disk.Stat(e.opts.Dir); err == nil {
		device = info.DeviceID().String()
	}
	why := ""
	switch {
	case e.opts.Mode == Memory:
		why = memoryEnded
	case e.opts.Mode == Sync || r.Clean:
	case boot == "" || r.Boot == "":
		why = bootUnknown
	case boot != r.Boot:
		why = machineRestarted
	case device != r.Device:
		why = "there was no clean stop, and the directory is on another device since"
	}
	if why != "" {
		e.suspect(why)
		r.Torn = e.opts.Mode == Async
	}
	crashed = !r.Clean && boot != "" && boot == r.Boot && device == r.Device
	r.Boot, r.Device, r.Clean = boot, device, false
	return crashed
}

// suspect marks all copies that are not marked yet.
func (e *Engine) suspect(why string) {
	for i := range e.mu.registry.Copies {
		if c := &e.mu.registry.Copies[i]; c.Forgot == "" {
			c.Forgot = why
			e.opts.Logger.Warn("a copy may have forgotten what it promised", slog.Uint64("group", c.Group), slog.Uint64("replica", c.Replica), slog.String("why", why))
		}
	}
}

// openData opens Pebble and the watermark.
func (e *Engine) openData(data string, have, crashed bool) error {
	r := e.mu.registry
	w, lost, err := openWatermark(e.disk, e.opts.Dir, crashed)
	if err != nil {
		return err
	}
	e.watermark = w
	if lost {
		e.suspect("the note of what it had promised is damaged")
	}
	if r.Ready && !have {
		e.suspect("its data was removed")
		r.Ready = false
	}
	e.disk.creating.Store(!have)
	defer e.disk.creating.Store(false)
	s, err := e.openShelf(data)
	var corrupt *CorruptError
	if errors.As(err, &corrupt) && e.opts.SetAside {
		e.opts.Logger.Error("log engine: damaged data is set aside", slog.Any("err", err))
		if err = e.setAside(data); err == nil {
			s, err = e.openShelf(data)
		}
	}
	if err != nil {
		return err
	}
	e.shelf = s
	if err := e.reconcile(); err != nil {
		return err
	}
	e.judgeOrphans()
	if err := w.fill(journalOf(e).written()); err != nil {
		return err
	}
	r.Ready, r.Torn = true, false
	if err := r.save(e.disk, e.opts.Dir); err != nil {
		return err
	}
	return e.keepRoom()
}

// reconcile adds copies to the registry that an interrupted Create had made. Nothing
// was promised under them yet.
func (e *Engine) reconcile() error {
	copies, err := e.shelf.copies()
	if err != nil {
		return err
	}
	for group, r := range copies {
		if known := e.mu.registry.find(group); known == nil || known.Replica != r.copy.ReplicaID {
			e.mu.registry.put(group, r.copy)
		}
		e.mu.existed[group] = true
	}
	return nil
}

// openShelf opens the data, or creates it again if its creation was never completed.
func (e *Engine) openShelf(data string) (shelf, error) {
	if e.mu.registry.Ready {
		if e.mu.registry.Torn {
			if err := cutTail(e.disk, data); err != nil {
				return nil, err
			}
		}
		return e.openBytes(data, false)
	}
	if err := e.disk.RemoveAll(data); err != nil && !oserror.IsNotExist(err) {
		return nil, fmt.Errorf("raftlog: remove what was never used of %s: %w", data, err)
	}
	if err := makeDir(e.disk, data); err != nil {
		return nil, err
	}
	return e.openBytes(data, true)
}

// openBytes opens Pebble and the journal.
func (e *Engine) openBytes(data string, created bool) (shelf, error) {
	s, err := openPebble(e.disk, data, created)
	if err != nil {
		return nil, err
	}
	if e.opts.inPebble {
		return s, nil
	}
	var written mark
	if !created && !e.mu.registry.Torn { // after a power cut in mode async, the cells may be ahead of the disk
		written, _ = e.watermark.get(ofJournal)
	}
	j, err := openJournal(s, data, rand.Uint32(), e.opts.SegmentBytes, written.last)
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	e.journal = j
	return j, nil
}

// setAside moves the data to a free name beside it. First it records on disk that the
// copies are gone.
func (e *Engine) setAside(data string) error {
	e.suspect("its data was damaged and is set aside")
	e.mu.registry.Ready = false
	if err := e.mu.registry.save(e.disk, e.opts.Dir); err != nil {
		return err
	}
	for n := 1; ; n++ {
		aside := fmt.Sprintf("%s.corrupt-%d", data, n)
		taken, err := exists(e.disk, aside)
		if err != nil {
			return err
		}
		if taken {
			continue
		}
		if err := e.disk.Rename(data, aside); err != nil {
			return fmt.Errorf("raftlog: set %s aside: %w", data, err)
		}
		return syncDir(e.disk, e.opts.Dir)
	}
}
