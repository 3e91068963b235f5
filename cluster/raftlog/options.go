package raftlog

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Mode says which failures a write survives once its done has run.
type Mode uint8

const (
	// Memory keeps everything in memory. A restart forgets.
	Memory Mode = iota + 1
	// Async hands every write to the operating system and syncs on a timer: a
	// write survives the end of the process, not always a power cut.
	Async
	// Sync syncs before done: a write survives a power cut.
	Sync
)

func (m Mode) String() string {
	switch m {
	case Memory:
		return "memory"
	case Async:
		return "async"
	case Sync:
		return "sync"
	}
	return fmt.Sprintf("Mode(%d)", uint8(m))
}

// Options are the settings of an Engine. Dir and Mode are required.
type Options struct {
	// Dir belongs to the engine alone. It is created if it does not exist.
	Dir  string
	Mode Mode
	// SyncInterval is how often mode async syncs, and how often the watermark is
	// written in all modes. Default 100 ms.
	SyncInterval time.Duration
	// FS holds every file of the engine. Default: the operating system's.
	FS vfs.FS
	// Logger gets messages for operators. Default: nothing is logged.
	Logger *slog.Logger
	// CacheBytes bounds the entry data kept in memory for reading, over all groups.
	// Entries leave the cache sooner when nobody is behind; see Trim. Default 128 MiB,
	// which is more than a follower under load usually lacks. Older entries are read
	// from files. Mode memory has no cache: the log is in memory.
	CacheBytes int64
	// MemTableBytes is the size of one Pebble memtable. After a crash, an opening has
	// to read that much of Pebble's log again. Default 16 MiB.
	MemTableBytes uint64
	// Divisor divides the defaults of these two sizes, and the checkpoints that may wait. It is for a small memory. Default 1.
	Divisor int
	// AllowNetworkFS accepts a directory on a network file system. Syncs and locks
	// there may not do what they promise.
	AllowNetworkFS bool
	// SetAside moves data that cannot be opened because it is corrupt to a directory
	// beside it, and starts without it. Every copy then may have forgotten something,
	// so its service is fenced. Otherwise Open fails.
	SetAside bool
	// Members supplies whole copies of damaged entries. Without it the engine repairs nothing: all damage is a
	// CorruptError, and a copy with a damaged entry from its first index on does not open.
	Members Members
	// Fatal is called when a write or a sync has failed; it should end the process. If
	// it returns, the failed goroutine and every caller that waits for it block for
	// ever. Default: exit with status 3.
	Fatal func(error)
	// BootID returns a text that changes with every start of the machine.
	// Default: Linux's /proc/sys/kernel/random/boot_id.
	BootID func() (string, error)

	// SegmentBytes is the size of a segment of the journal. Default 32 MiB, less on a
	// disk of less than 512 MiB.
	SegmentBytes int64

	// inPebble keeps entries in Pebble as well. Tests compare the journal with it.
	inPebble bool
	// eager moves entries in the journal whenever it can; for tests.
	eager bool
	// allBeside writes small checkpoints beside their groups, too; for tests.
	allBeside bool
	// allIngested writes small checkpoints as tables, too; for tests.
	allIngested bool
	// tune is a func(*pebble.Options) that changes them; for tests. journalOf says why the type is hidden.
	tune any
}

func (o *Options) setDefaults() {
	if o.SyncInterval == 0 {
		o.SyncInterval = 100 * time.Millisecond
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Divisor = max(1, o.Divisor)
	if o.CacheBytes == 0 {
		o.CacheBytes = (128 << 20) / int64(o.Divisor)
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = (16 << 20) / uint64(min(o.Divisor, 4)) // smaller ones cause too many flushes
	}
	if o.Fatal == nil {
		o.Fatal = exit
	}
	if o.BootID == nil {
		o.BootID = func() (string, error) { return bootID(o.FS) }
	}
}

func (o *Options) validate() error {
	if o.Dir == "" {
		return fmt.Errorf("raftlog: no directory given: set Options.Dir")
	}
	if o.Mode < Memory || o.Mode > Sync {
		return fmt.Errorf("raftlog: unknown durability mode %d: set Options.Mode", o.Mode)
	}
	if o.SyncInterval < 0 {
		return fmt.Errorf("raftlog: negative sync interval %v", o.SyncInterval)
	}
	return nil
}
