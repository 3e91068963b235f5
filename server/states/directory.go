package states

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"syscall"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/server/fault"
)

// All saved states of this server are in one directory, and no client can reach files
// outside it: clients give plain file names, and every file is opened through an
// [os.Root].

const (
	stateSuffix = ".state"
	// longestName is the longest name that a client may give. Names that the server
	// chooses are shorter, to leave room for the suffixes .backup and .loaded.
	longestName    = 64
	longestOwnName = longestName - len(wholefile.BackupSuffix)
)

// directory is the state directory of a server.
type directory struct {
	server string // its name
	path   string
	logger *slog.Logger
}

// open opens the directory, and creates it if necessary.
func (d *directory) open() (*os.Root, error) {
	if err := os.Mkdir(d.path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, d.failed("open the state directory", err)
	}
	root, err := os.OpenRoot(d.path)
	if err != nil {
		return nil, d.failed("open the state directory", err)
	}
	return root, nil
}

// fileName returns the name of the file into which a service of a cluster is saved.
func fileName(cluster, service string) string {
	return fileStem(cluster, service, 0) + stateSuffix
}

// fileStem returns the beginning of the names of a service's files. It leaves room for
// the suffix, and for as many other bytes as more says. If the names of cluster and
// service are too long, or have letters that do not belong into file names, it adds a
// checksum to keep them distinct.
func fileStem(cluster, service string, more int) string {
	most := longestOwnName - len(stateSuffix) - more
	plain := cluster + "." + service
	name := strings.Map(func(r rune) rune {
		if nameRune(r) {
			return r
		}
		return '_'
	}, plain)
	if strings.Count(plain, ".") == 1 && name == plain && name[0] != '.' && len(name) <= most {
		return name
	}
	sum := fmt.Sprintf("-%x", sha256.Sum256([]byte(cluster+"\x00"+service)))[:13]
	name = "_" + strings.TrimLeft(name, ".")
	return name[:min(len(name), most-len(sum))] + sum
}

func nameRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-'
}

// checkName refuses everything that is not a plain file name.
func checkName(name string) error {
	if name == "" || len(name) > longestName || name[0] == '.' || strings.ContainsFunc(name, func(r rune) bool { return !nameRune(r) }) {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_NAME, "%.100q is not a valid name for a file in a state directory: use 1 to %d of the characters A-Z a-z 0-9 . _ -, not beginning with a dot, and no path", name, longestName)
	}
	return nil
}

// create starts to write a file in the state directory. The caller must call done
// once, whether writing succeeds or fails.
func (d *directory) create(name string) (f *wholefile.File, done func(error) error, err error) {
	root, err := d.open()
	if err != nil {
		return nil, nil, err
	}
	f, err = wholefile.Create(root, name)
	if errors.Is(err, wholefile.ErrBusy) {
		err = fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "server %s is writing %s for another client; try again later", d.server, name)
	} else if err != nil {
		err = d.failed("write "+name, err)
	}
	if err != nil {
		return nil, nil, errors.Join(err, root.Close())
	}
	return f, func(err error) error {
		if err != nil {
			return errors.Join(err, f.Discard(), root.Close())
		}
		if err := f.Commit(); err != nil {
			return errors.Join(d.failed("write "+name, err), root.Close())
		}
		return root.Close()
	}, nil
}

// read opens a file of the directory.
func (d *directory) read(name string) (*os.File, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	root, err := d.open()
	if err != nil {
		return nil, err
	}
	// Do not block: opening a named pipe, for example, could wait for ever.
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err == nil {
		info, e := f.Stat()
		if e == nil && !info.Mode().IsRegular() {
			e = errors.New("it is no regular file")
		}
		if e != nil {
			err = errors.Join(e, f.Close())
		}
	}
	switch err = errors.Join(err, root.Close()); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_FILE, "server %s has no file %s in its state directory", d.server, name)
	case err != nil:
		return nil, d.failed("read "+name, err)
	}
	return f, nil
}

// markLoaded renames a file in the state directory after it was loaded.
func (d *directory) markLoaded(name string) (to string, err error) {
	f, err := d.read(name)
	if err != nil {
		return "", err
	}
	if err := f.Close(); err != nil {
		return "", d.failed("read "+name, err)
	}
	root, err := d.open()
	if err != nil {
		return "", err
	}
	to = freeName(root, name+loadedSuffix)
	err = errors.Join(root.Rename(name, to), wholefile.SyncDir(root), root.Close())
	if err != nil {
		return "", d.failed("rename "+name, err)
	}
	d.logger.Info("state file loaded and renamed", "file", to)
	return to, nil
}

// freeName returns the given name, or that name with a number, so that no regular file
// has it. So earlier files of the same name are kept.
func freeName(root *os.Root, name string) string {
	free := name
	for n := 2; ; n++ {
		if info, err := root.Lstat(free); err != nil || !info.Mode().IsRegular() {
			return free
		}
		free = fmt.Sprintf("%s.%d", name, n)
	}
}

// failed returns the error for a client whose file cannot be read or written. It
// contains the system's error, but no path.
func (d *directory) failed(what string, err error) *fault.Fault {
	d.logger.Error("state file", "what", what, "dir", d.path, "err", err)
	why := err.Error()
	var number syscall.Errno
	if errors.As(err, &number) {
		why = number.Error()
	}
	return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "server %s cannot %s: %s; its log has more", d.server, what, why)
}

// diskReserve is the space that is left free on the disk of the state directory. The
// log may be on the same disk, and a server ends if it cannot write its log.
const diskReserve = 256 << 20

// reserveEvery is how many bytes are written between two checks of the free space.
const reserveEvery = 16 << 20

// into returns a function that writes to a file in the directory as long as the disk has
// room.
func (d *directory) into(f *wholefile.File, name string) func([]byte) error {
	looked := int64(-reserveEvery)
	return func(b []byte) error {
		if f.Size()-looked >= reserveEvery {
			looked = f.Size()
			if free, ok := freeBytes(d.path); ok && free < diskReserve {
				return fault.Newf(perdurepb.Reason_REASON_FILE_FAILED, "server %s cannot write %s: its disk has %d MiB left, and %d are kept free for the log; make room, or choose another --state-dir", d.server, name, free>>20, diskReserve>>20)
			}
		}
		if _, err := f.Write(b); err != nil {
			return d.failed("write "+name, err)
		}
		return nil
	}
}

// Read reads a file of the state directory for a client. send sends a piece of it, and
// must not keep its argument.
func (s *States) Read(name string, send func([]byte) error) error {
	f, err := s.dir.read(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	for buf := make([]byte, chunkBytes); ; {
		n, err := io.ReadFull(f, buf)
		if n > 0 {
			if err := send(buf[:n]); err != nil {
				return &fault.Gone{Cause: err}
			}
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		case err != nil:
			return s.dir.failed("read "+name, err)
		}
	}
}

// MarkLoaded renames a file of the state directory after it was loaded. It returns the
// new name.
func (s *States) MarkLoaded(name string) (to string, err error) { return s.dir.markLoaded(name) }
