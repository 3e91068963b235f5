package httpapi

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/states"
)

// backupName matches the names that cannot leave the directory of the backups.
var backupName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// unfinished is the directory of the backup that is being written. A server that is killed leaves it
// behind, and the next backup removes it.
const unfinished = ".unfinished"

// storedBackup is a backup on the disk of this server.
type storedBackup struct {
	Server    string           `json:"server"`
	Name      string           `json:"name"`
	Directory string           `json:"directory"`
	Manifest  *backup.Manifest `json:"manifest"`
	Gaps      []string         `json:"gaps,omitempty"` // what it may lack
}

func (a *API) backupsDir() string { return filepath.Join(a.server.StateDir(), "backups") }

func (a *API) backupNamed(name string) *storedBackup {
	return &storedBackup{Server: a.server.Name(), Name: name, Directory: filepath.Join(a.backupsDir(), name)}
}

func createBackup(ctx context.Context, c *call) (*storedBackup, error) {
	name := c.Text("name")
	if name == "" {
		name = time.Now().UTC().Format("2006-01-02T150405.000Z")
	}
	if !backupName.MatchString(name) {
		return nil, httpjson.Failuref("INVALID_NAME", "%.100q is not a name for a backup; use up to 64 letters, digits, dots, hyphens and underscores, and begin with a letter or digit", name)
	}
	if !c.api.backingUp.CompareAndSwap(false, true) {
		return nil, httpjson.Failuref("OVERLOADED", "this server writes another backup; wait until that has ended")
	}
	defer c.api.backingUp.Store(false)
	b := c.api.backupNamed(name)
	if err := os.MkdirAll(c.api.backupsDir(), 0o700); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(b.Directory); err == nil {
		return nil, httpjson.Failuref(string(backup.Occupied), "%s exists on server %s; choose another name", b.Directory, b.Server)
	}
	part := filepath.Join(c.api.backupsDir(), unfinished)
	if err := errors.Join(os.RemoveAll(part), os.Mkdir(part, 0o700)); err != nil {
		return nil, err
	}
	err := c.writeBackup(ctx, b, part)
	if b.Manifest != nil {
		if failed := rename(c.api.backupsDir(), unfinished, name); failed != nil {
			b.Manifest, err = nil, failed
		}
	}
	if b.Manifest == nil {
		err = errors.Join(err, os.RemoveAll(part))
		c.api.server.RecordFailure(c.who, "Backup", "backup "+name, httpjson.Describe(err).Reason)
		return nil, err
	}
	if b.Gaps = b.Manifest.Gaps(); err != nil {
		c.api.server.RecordFailure(c.who, "Backup", "backup "+name, string(backup.Incomplete))
		return nil, after(err, b, true)
	}
	c.api.server.Record(c.who, "Backup", "backup "+name, nil)
	return b, nil
}

// rename renames an entry of a directory durably.
func rename(dir, from, to string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	if err = root.Rename(from, to); err == nil {
		err = wholefile.SyncDir(root)
	}
	return errors.Join(err, root.Close())
}

// writeBackup gives up before the disk is full, because the logs of the server may be on it, too.
func (c *call) writeBackup(ctx context.Context, b *storedBackup, dir string) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	hasRoom := states.WatchRoom(dir)
	full := httpjson.Failuref("FILE_FAILED", "the disk of %s on server %s is nearly full; make room, or run perdure backup on another machine", c.api.backupsDir(), b.Server)
	b.Manifest, err = backup.Create(ctx, c.client, dir, backup.WithVersion(c.api.options.Version), backup.WithProgress(func(p backup.Progress) {
		c.lines.set(progress{p.Cluster, p.Bytes, p.Messages, p.TotalMessages})
		if !hasRoom() {
			cancel(full)
		}
	}))
	if b.Manifest == nil && errors.Is(context.Cause(ctx), full) {
		return full
	}
	if reason, own := errors.AsType[backup.Reason](err); own && httpjson.Describe(err).Reason == "FAILED" {
		return httpjson.Failuref(string(reason), "%s", httpjson.Plain(err))
	}
	return err
}

func getBackupSchedule(_ context.Context, c *call) (*inproc.BackupStatus, error) {
	return new(c.api.server.Backups()), nil
}

type backupList struct {
	Backups []*storedBackup `json:"backups"`
}

func listBackups(_ context.Context, c *call) (*backupList, error) {
	entries, err := os.ReadDir(c.api.backupsDir())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var list []*storedBackup
	for _, e := range entries {
		b := c.api.backupNamed(e.Name())
		if found, err := backup.Read(b.Directory); err == nil && e.Name() != unfinished {
			b.Manifest, b.Gaps = found.Manifest, found.Manifest.Gaps()
			list = append(list, b)
		}
	}
	slices.Reverse(list) // of the same second, the later name first
	slices.SortStableFunc(list, func(a, b *storedBackup) int { return b.Manifest.Made.Compare(a.Manifest.Made) })
	return &backupList{httpjson.ListOf(list[:min(len(list), httpjson.MaxLimit)])}, nil
}
