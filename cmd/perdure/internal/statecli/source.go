package statecli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/store/statefile"
)

// FileHelp describes the address of a state file.
const FileHelp = "FILE may be s3://BUCKET/PREFIX/BACKUP/CLUSTER.state; perdure backup ls shows the backups."

// State opens a state file on this machine, or in a bucket. again says that the caller reads it more than once.
func (s Places) State(name string, again bool) (*File, error) {
	ctx := s.cmd.Context()
	if !backups.InBucket(name) {
		f, err := os.Open(name)
		if err != nil {
			return nil, fmt.Errorf("state file: %w", err)
		}
		return Read(ctx, f), nil
	}
	slash := strings.LastIndexByte(name, '/')
	if !backups.InBucket(name[:slash]) {
		return nil, cli.Usagef(s.cmd, "%s names no file: %s", name, FileHelp)
	}
	place, err := s.Open(name[:slash])
	if err != nil {
		return nil, err
	}
	file, err := place.File(ctx, name[slash+1:])
	if err != nil {
		place.Close()
		return nil, fmt.Errorf("state file: %w", err)
	}
	if again {
		WarnOfDownloads(s.p, file.KeepDownload())
	}
	return stateIn(ctx, place, file), nil
}

// stateIn returns a state file that takes its place over.
func stateIn(ctx context.Context, place *backups.Place, file *backups.File) *File {
	return &File{Ctx: ctx, name: file.String(), size: file.Size, Open: file.Open, release: func() error {
		file.Close()
		place.Close()
		return nil
	}}
}

// StateWith opens the state that has a store. name is a state file, a backup, or a series, whose newest copy counts.
func (s Places) StateWith(name, store string) (*File, error) {
	if info, err := os.Stat(name); err == nil && !info.IsDir() || backups.InBucket(name) && strings.HasSuffix(name, ".state") {
		return s.State(name, true)
	}
	place, err := s.Open(name)
	if err != nil {
		return nil, err
	}
	file, err := s.fileWith(s.cmd.Context(), place, store)
	if err != nil {
		place.Close()
		return nil, BackupFailure(err)
	}
	WarnOfDownloads(s.p, file.KeepDownload())
	f := stateIn(s.cmd.Context(), place, file)
	f.OfSeries = file.Dir() != place.String()
	return f, nil
}

// fileWith reads the beginning of each state. While a store moves, two may have it: then the more advanced one counts.
func (s Places) fileWith(ctx context.Context, place *backups.Place, store string) (found *backups.File, _ error) {
	choice, err := place.Newest(ctx)
	if err != nil {
		return nil, err
	}
	if err := WarnOfOthers(ctx, s.p, place, choice); err != nil {
		return nil, err
	}
	var best statefile.StoreSummary
	for _, c := range choice.Manifest.Clusters {
		file := choice.File(c)
		in, err := file.Open(ctx)
		if err != nil {
			return nil, err
		}
		r, err := statefile.NewReader(in)
		if err = errors.Join(err, in.Close()); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		stores := r.Manifest().Stores
		at := slices.IndexFunc(stores, func(s statefile.StoreSummary) bool { return s.Name == store })
		if at >= 0 && (found == nil || stores[at].LastID > best.LastID) {
			found, best = file, stores[at]
		}
	}
	if found == nil {
		return nil, cli.Failuref("NO_SUCH_STORE", "%s has no store %q; perdure backup ls shows the other backups", choice.Dir, store)
	}
	return found, nil
}
