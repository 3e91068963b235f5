package tablelog

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
	"google.golang.org/protobuf/proto"

	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/internal/wholefile"
)

const (
	magic      = "perdure table 1\n"
	logName    = "table.log"
	headerSize = 8
	// maxRecord is above a full frame that ends with the largest message.
	maxRecord = 34 << 20
	// minChanges is how many bytes of changes a log may always have. It keeps small tables from
	// compacting all the time.
	minChanges = 1 << 20
)

// ErrLocked means that the directory is in use.
var ErrLocked = errors.New("another table uses the directory; give each table its own")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Log is a locked directory. One goroutine at a time uses it. After a failed write, the caller must
// close it.
type Log struct {
	dir               string
	lock              *flock.Flock
	file              *os.File // nil before Rewrite
	snapshot, changes int      // bytes in the file
}

// Open creates the directory if necessary, and locks it.
func Open(dir string) (*Log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock := flock.New(filepath.Join(dir, "lock"))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, err
	}
	if !locked {
		return nil, ErrLocked
	}
	return &Log{dir: dir, lock: lock}, nil
}

// Close releases the directory.
func (l *Log) Close() error { return errors.Join(release(&l.file), l.lock.Close()) }

func release(f **os.File) (err error) {
	if *f != nil {
		err = (*f).Close()
		*f = nil
	}
	return err
}

func (l *Log) path(name string) string { return filepath.Join(l.dir, name) }

// Durable returns the name of the table's durable. If the directory has none, it stores proposed.
func (l *Log) Durable(proposed string) (string, error) {
	text, err := os.ReadFile(l.path("durable"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if name := strings.TrimSpace(string(text)); name != "" {
		return name, nil
	}
	return proposed, wholefile.ReplaceWith(l.path("durable"), func(w io.Writer) error {
		_, err := io.WriteString(w, proposed+"\n")
		return err
	})
}

// Read passes the intact frames to take, which may keep them. It returns how many bytes follow these
// frames. Without a log, the error is fs.ErrNotExist.
func (l *Log) Read(take func(*tablepb.Frame) error) (ignored int64, err error) {
	f, err := os.Open(l.path(logName))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return read(bufio.NewReader(f), info.Size(), take)
}

// read is Read for a file of left bytes.
func read(r io.Reader, left int64, take func(*tablepb.Frame) error) (ignored int64, err error) {
	start := make([]byte, min(left, int64(len(magic))))
	if _, err := io.ReadFull(r, start); err != nil {
		return left, err
	}
	if string(start) != magic {
		return left, fmt.Errorf("%s is not the log of a table, or a later version wrote it; in that case, upgrade this program", logName)
	}
	for left -= int64(len(magic)); left >= headerSize; {
		var header [headerSize]byte
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return left, err
		}
		n := int64(binary.LittleEndian.Uint32(header[:]))
		if n > min(maxRecord, left-headerSize) {
			break
		}
		data, frame := make([]byte, n), new(tablepb.Frame)
		if _, err := io.ReadFull(r, data); err != nil {
			return left, err
		}
		if checksum(header[:4], data) != binary.LittleEndian.Uint32(header[4:]) || proto.Unmarshal(data, frame) != nil {
			break
		}
		if err := take(frame); err != nil {
			return left, err
		}
		left -= headerSize + n
	}
	return left, nil
}

func checksum(length, frame []byte) uint32 {
	return crc32.Update(crc32.Checksum(length, castagnoli), castagnoli, frame)
}

// write writes the record of a frame, and returns its size.
func write(w io.Writer, frame *tablepb.Frame) (int, error) {
	b, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, headerSize), frame)
	if err != nil {
		return 0, err
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-headerSize))
	binary.LittleEndian.PutUint32(b[4:], checksum(b[:4], b[headerSize:]))
	return w.Write(b)
}

// Append adds a frame of changes, and syncs the file. The caller has called Rewrite before.
func (l *Log) Append(frame *tablepb.Frame) error {
	n, err := write(l.file, frame)
	if err != nil {
		return err
	}
	l.changes += n
	return l.file.Sync()
}

// Bloated reports whether the changes have outgrown the snapshot, so that a Rewrite is due.
func (l *Log) Bloated() bool { return l.changes > max(l.snapshot, minChanges) }

// Rewrite replaces the log by a snapshot. After a crash, the directory has the old log or the new one.
func (l *Log) Rewrite(snapshot iter.Seq[*tablepb.Frame]) error {
	if err := release(&l.file); err != nil {
		return err
	}
	l.snapshot, l.changes = 0, 0
	err := wholefile.ReplaceWith(l.path(logName), func(w io.Writer) error {
		if _, err := io.WriteString(w, magic); err != nil {
			return err
		}
		for frame := range snapshot {
			n, err := write(w, frame)
			if err != nil {
				return err
			}
			l.snapshot += n
		}
		return nil
	})
	if err == nil {
		l.file, err = os.OpenFile(l.path(logName), os.O_WRONLY|os.O_APPEND, 0)
	}
	return err
}

// Reject renames the log, if there is one. It may be the only copy of another table.
func (l *Log) Reject() error {
	if err := release(&l.file); err != nil {
		return err
	}
	if err := os.Rename(l.path(logName), l.path(logName+".rejected")); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
