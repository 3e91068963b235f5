package raftlog

import (
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/cluster/journal"
	"github.com/perdure/perdure/internal/testtier"
)

// roomRig is an engine on a disk that becomes full.
type roomRig struct {
	t    *testing.T
	disk *clustertest.SmallDisk
	o    Options
	e    *Engine
	l    *Log
	last uint64 // index
	dead uint64 // entries up to this are not needed
}

func newRoomRig(t *testing.T, mode Mode, size int64, logger *slog.Logger) *roomRig {
	r := &roomRig{t: t, disk: clustertest.NewSmallDisk(vfs.NewMem(), size, 1<<20)}
	r.o = testOptions(t, mode, r.disk)
	r.o.SegmentBytes, r.o.MemTableBytes, r.o.Logger = 256<<10, 256<<10, logger
	r.open()
	t.Cleanup(func() {
		if err := r.e.Close(); err != nil {
			t.Error(err)
		}
	})
	return r
}

// signal is a logger's output that tells when a text comes.
type signal struct {
	testWriter
	text string
	seen chan struct{}
}

func (s *signal) Write(p []byte) (int, error) {
	if strings.Contains(string(p), s.text) {
		select {
		case s.seen <- struct{}{}:
		default:
		}
	}
	return s.testWriter.Write(p)
}

func newSignal(t *testing.T, text string) (*slog.Logger, <-chan struct{}) {
	s := &signal{testWriter{t}, text, make(chan struct{}, 1)}
	return slog.New(slog.NewTextHandler(s, nil)), s.seen
}

func (r *roomRig) open() {
	r.t.Helper()
	var err error
	if r.e, err = Open(r.o); err != nil {
		r.t.Fatal(err)
	}
	if r.last == 0 {
		r.l, err = r.e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
	} else {
		r.l, err = r.e.Open(7)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// append appends entries and waits until they are confirmed.
func (r *roomRig) append(count, size int) {
	r.t.Helper()
	body := strings.Repeat("x", size)
	for range count {
		r.last++
		done := make(chan bool, 1)
		r.l.Append(cluster.Write{Entries: []*pb.Entry{data(r.last, 1, body)}}, func(here bool) { done <- here })
		<-done
	}
}

// checkpoint marks entries as dead, and then releases and moves segments as the timer
// does.
func (r *roomRig) checkpoint(dead uint64) {
	r.t.Helper()
	c := cluster.Checkpoint{Applied: r.last, First: r.last + 1}
	if dead > r.dead {
		c.Dead = []cluster.Range{{Lo: r.dead + 1, Hi: dead + 1}}
		r.dead = dead
	}
	if err := r.l.Checkpoint(c); err != nil {
		r.t.Fatal(err)
	}
	r.l.drain()
	for range 3 { // each call uses the room that the previous one has freed
		if err := r.e.note(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// A disk becomes full several times. The engine reports that early enough: there is
// still room for the writes that are on their way, and for acknowledgements.
// Acknowledgements then free space. The engine also opens on a full disk, without
// losing anything.
func TestFullDisk(t *testing.T) {
	testtier.Long(t)
	for _, test := range []struct {
		mode  Mode
		plain bool // there is no fallocate
	}{{Sync, false}, {Async, false}, {Sync, true}, {Async, true}} {
		t.Run(fmt.Sprint(test.mode, "/", test.plain), func(t *testing.T) {
			r := newRoomRig(t, test.mode, 16<<20, slog.New(slog.DiscardHandler))
			if test.plain {
				r.disk.ForbidReserving()
			}
			for round := range 4 {
				for r.e.Space() == cluster.SpaceEnough {
					r.append(16, 4<<10)
					r.checkpoint(r.dead)
				}
				if live := r.last - r.dead; live < 2000 { // of 4,096 that the disk has room for
					t.Errorf("round %d: the disk is full with %d entries", round, live)
				}
				full := r.last
				r.append(64, 4<<10) // on its way
				if round%2 == 1 {
					if err := r.e.Close(); err != nil {
						t.Fatal(err)
					}
					r.open()
				}
				for r.dead < full { // acknowledgements
					r.append(50, 200)
					r.checkpoint(min(full, r.dead+100))
				}
				if space := r.e.Space(); space != cluster.SpaceEnough {
					t.Fatalf("round %d: all is acknowledged, and the space is %d, with %d KiB free: %v", round, space, r.disk.Free()>>10, r.e.Metrics())
				}
				if _, err := r.l.Command(r.last); err != nil {
					t.Errorf("round %d: %v", round, err)
				}
			}
		})
	}
}

// Space is also freed if a third of the messages stays, spread over all segments.
func TestFullDiskInPart(t *testing.T) {
	r := newRoomRig(t, Async, 16<<20, slog.New(slog.DiscardHandler))
	for r.e.Space() == cluster.SpaceEnough {
		r.append(16, 4<<10)
		r.checkpoint(0)
	}
	c := cluster.Checkpoint{Applied: r.last, First: r.last + 1, Dead: deadRanges(1, r.last+1, 3)}
	if err := r.l.Checkpoint(c); err != nil {
		t.Fatal(err)
	}
	full := r.last
	for tries := 0; r.last < full+1500; tries++ { // of 2,400 that were acknowledged
		if tries == 50 {
			t.Fatalf("only %d entries fit in: %v", r.last-full, r.e.Metrics())
		}
		if r.e.Space() == cluster.SpaceEnough {
			r.append(16, 4<<10)
			tries = 0
		}
		r.checkpoint(0)
	}
	for i := uint64(3); i <= full; i += 3 {
		if _, err := r.l.Command(i); err != nil {
			t.Fatal(err)
		}
	}
}

// A failed write may find the disk full before the timer does. The engine logs that shortage too, once.
func TestShortageThatAWriteFindsIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the timer never fires
		const size = 16 << 20
		logger, warned := newSignal(t, "the disk is nearly full")
		r := newRoomRig(t, Sync, size, logger)
		warns := func() bool {
			if err := r.e.keepRoom(); err != nil {
				t.Fatal(err)
			}
			select {
			case <-warned:
				return true
			default:
				return false
			}
		}
		for shortage := range 2 {
			r.disk.Resize(0)
			r.e.disk.gives(syscall.ENOSPC)
			if !warns() {
				t.Errorf("shortage %d is not logged", shortage)
			}
			if warns() {
				t.Errorf("shortage %d is logged twice", shortage)
			}
			r.disk.Resize(size)
			if warns() || r.e.Space() != cluster.SpaceEnough {
				t.Fatalf("shortage %d has not ended", shortage)
			}
		}
	})
}

// When other files fill the disk, an append waits, and continues when there is room.
func TestAppendWaitsForRoom(t *testing.T) {
	logger, waits := newSignal(t, "waits for room")
	r := newRoomRig(t, Sync, 16<<20, logger)
	r.append(1, 100)
	r.disk.Resize(0)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.append(600, 4<<10)
	}()
	<-waits
	if r.e.Space() != cluster.SpaceNone {
		t.Error("nothing is left, and the engine does not say so")
	}
	r.disk.Resize(16 << 20)
	<-done
	r.checkpoint(0)
}

// The journal copies a small entry, and writes a large one from its own memory.
func TestWriteIntoReservedRoomWaits(t *testing.T) {
	for _, size := range []int{100, 32 << 10} {
		logger, waits := newSignal(t, "waits for room")
		r := newRoomRig(t, Sync, 16<<20, logger)
		r.append(1, 100)
		r.disk.CopyOnWrite()
		r.disk.Resize(0)
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.append(2, size)
		}()
		<-waits
		r.disk.Resize(16 << 20)
		<-done
		if err := r.e.Close(); err != nil {
			t.Fatal(err)
		}
		r.open()
		entries, err := r.l.Entries(2, 4, math.MaxUint64)
		if err != nil || len(entries) != 2 {
			t.Fatalf("%d entries come back: %v", len(entries), err)
		}
		for _, e := range entries {
			if !strings.HasSuffix(string(e.GetData()), strings.Repeat("x", size)) {
				t.Errorf("entry %d has other data", e.GetIndex())
			}
		}
	}
}

// A server that stops does not wait for disk space without limit: the process ends.
func TestStopWithoutRoom(t *testing.T) {
	for _, mode := range []Mode{Sync, Async} {
		t.Run(mode.String(), func(t *testing.T) {
			logger, waits := newSignal(t, "waits for room")
			o := testOptions(t, mode, clustertest.NewSmallDisk(vfs.NewMem(), 16<<20, 1<<20))
			ended := make(chan error, 1)
			o.SegmentBytes, o.Logger, o.Fatal = 256<<10, logger, func(err error) { ended <- err }
			e, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			l, err := e.Create(7, Copy{ReplicaID: 1, Voters: clustertest.Voters})
			if err != nil {
				t.Fatal(err)
			}
			o.FS.(*clustertest.SmallDisk).Resize(0)
			go func() {
				for i := uint64(1); ; i++ {
					done := make(chan struct{})
					l.Append(cluster.Write{Entries: []*pb.Entry{data(i, 1, strings.Repeat("x", 4<<10))}}, func(bool) { close(done) })
					<-done
				}
			}()
			<-waits
			e.EndPatience()
			if err := <-ended; !journal.IsFull(err) {
				t.Errorf("the process ends: %v", err)
			}
		})
	}
}

// If the process may open no more files, the log continues with the descriptors that
// it has kept, then waits for others.
func TestNoDescriptors(t *testing.T) {
	logger, waits := newSignal(t, "waits for room")
	r := newRoomRig(t, Sync, 1<<30, logger)
	r.disk.SetFiles(0)
	r.append(4*64, 4<<10) // four segments
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.append(20*64, 4<<10)
	}()
	<-waits
	r.disk.SetFiles(100)
	<-done
}

// A copy without room accepts a small snapshot, and then frees its old data. It refuses
// a large one, and leaves nothing of it on the disk.
func TestSnapshotWithoutRoom(t *testing.T) {
	r := newRoomRig(t, Async, 16<<20, slog.New(slog.DiscardHandler))
	r.append(100, 4<<10)
	r.e.reserve.space.Store(uint32(cluster.SpaceNone))
	meta := &pb.SnapshotMetadata{Index: new(uint64(500)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: clustertest.Voters}}
	body := []byte(strings.Repeat("y", 4<<10))
	free := r.disk.Free()
	in, err := r.l.Receive(meta)
	if err != nil {
		t.Fatal(err)
	}
	for i := uint64(1); err == nil && i < 100; i++ {
		err = in.Entry(i, body)
	}
	if err == nil {
		t.Error("a large snapshot was taken")
	}
	if err := in.Abort(); err != nil {
		t.Fatal(err)
	}
	if lost := free - r.disk.Free(); lost > 4<<10 {
		t.Errorf("a snapshot that was refused takes %d bytes", lost)
	}
	if in, err = r.l.Receive(meta); err != nil {
		t.Fatal(err)
	}
	if err := in.Entry(7, body); err != nil {
		t.Fatal(err)
	}
	r.l.Append(cluster.Write{Install: in}, func(bool) {})
	if got, err := r.l.Command(7); err != nil || string(got) != string(body) {
		t.Errorf("the entry of the snapshot: %d bytes, %v", len(got), err)
	}
}

// fillsAtLog is a disk that has no room for the first write to a log file of Pebble.
type fillsAtLog struct {
	*clustertest.SmallDisk
	once sync.Once
}

func (d *fillsAtLog) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.SmallDisk.Create(name, c)
	if isLogFile(name) {
		f = &fillsAtWrite{f, d}
	}
	return f, err
}

type fillsAtWrite struct {
	vfs.File
	disk *fillsAtLog
}

func (f *fillsAtWrite) Write(p []byte) (int, error) {
	var full error
	if f.disk.once.Do(func() { full = syscall.ENOSPC }); full != nil {
		return 0, full
	}
	return f.File.Write(p)
}

// A running server makes a new engine when a store gets another storage class. A disk that is full
// just then must not end the server.
func TestNewEngineWaitsForRoom(t *testing.T) {
	disk := &fillsAtLog{SmallDisk: clustertest.NewSmallDisk(vfs.NewMem(), 1<<30, 1<<20)}
	e, err := Open(testOptions(t, Async, disk))
	if err != nil {
		t.Fatal(err)
	}
	disk.once.Do(func() { t.Error("the disk was never full") })
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}
