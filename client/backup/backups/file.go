package backups

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/client/backup"
)

// File is a state file in a place, which can be read several times.
type File struct {
	Size uint64

	name string
	in   *spool
}

// File returns a file that lies directly in the place.
func (p *Place) File(ctx context.Context, name string) (*File, error) {
	files, err := p.in.Files(ctx)
	if err != nil {
		return nil, err
	}
	if size, found := files[name]; found {
		return &File{Size: uint64(size), name: name, in: &spool{Folder: p.in}}, nil
	}
	advice := "give a backup that perdure backup ls shows, and append /CLUSTER.state"
	maps.DeleteFunc(files, func(name string, _ int64) bool { return !strings.HasSuffix(name, ".state") })
	if len(files) > 0 {
		advice = "the folder has " + strings.Join(slices.Sorted(maps.Keys(files))[:min(len(files), 10)], ", ")
	}
	return nil, fmt.Errorf("%s/%s: %w; %s", p, name, fs.ErrNotExist, advice)
}

// File returns the state of one of the clusters in the manifest of the choice.
func (c *Choice) File(of backup.Cluster) *File {
	folder := c.files.Folder
	if at := slices.IndexFunc(c.Mixed, func(m Copy) bool { return m.Name == of.Name }); at >= 0 {
		folder, of = c.Mixed[at].In.folder, c.Mixed[at].Cluster
	}
	return &File{Size: of.Bytes, name: of.File.Name, in: &spool{Folder: folder}}
}

// String returns the path or the address.
func (f *File) String() string { return f.in.String() + "/" + f.name }

// Dir returns the path or the address of its folder.
func (f *File) Dir() string { return f.in.String() }

// Open reads the file from its first byte.
func (f *File) Open(ctx context.Context) (io.ReadCloser, error) { return f.in.Open(ctx, f.name) }

// KeepDownload is as [Choice.KeepDownloads].
func (f *File) KeepDownload() error { return f.in.begin(f.Size) }

// Close removes the temporary file.
func (f *File) Close() { f.in.close() }
