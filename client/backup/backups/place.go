package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/internal/bucket"
	"github.com/perdure/perdure/internal/wholefile"
)

// storage is a folder with folders. Its methods are as those of [bucket.Prefix].
type storage interface {
	backup.Folder
	Folder(name string) backup.Folder
	Folders(ctx context.Context) ([]string, error)
	// Tidy removes what remains of some folders besides their files.
	Tidy(ctx context.Context, chosen func(folder string) bool) error
	Close()
}

// Place holds backups. Its methods may be called concurrently.
type Place struct {
	in     storage
	memory uint64
}

// address matches the beginning of a URL, and of a mistyped address of a bucket.
var address = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+]+://|[Ss]3:)`)

// InBucket reports whether the name of a place is the address of a bucket.
func InBucket(place string) bool { return strings.HasPrefix(place, bucket.Scheme) }

// Open returns a directory, or the place s3://BUCKET/PREFIX with the settings in environ. It does not look at the place yet.
func Open(place string, environ []string) (*Place, error) {
	if InBucket(place) {
		p, err := bucket.Open(place, environ)
		if err != nil {
			return nil, err
		}
		return &Place{in: p}, nil
	}
	if scheme := address.FindString(place); scheme != "" {
		return nil, fmt.Errorf("backups cannot be kept at %s; give a directory, or s3://BUCKET/PREFIX with the host in AWS_ENDPOINT_URL", scheme)
	}
	return &Place{in: directory{backup.Dir(place)}}, nil
}

// CheckPlace returns an error if the settings cannot reach a place. It does not look at the place, and accepts an empty one.
func CheckPlace(place string, environ []string) error {
	p, err := Open(place, environ)
	if err == nil {
		p.Close()
	}
	return err
}

// Patience is how long a backup or a restore usually waits for a bucket that makes no progress.
const Patience = 5 * time.Minute

// SetPatience sets how long the place waits for its bucket, in place of 20 seconds. waiting, unless it is nil, hears why
// it waits. No other call may run meanwhile.
func (p *Place) SetPatience(patience time.Duration, waiting func(cause error)) {
	if b := p.bucket(); b != nil {
		b.SetPatience(patience, waiting)
	}
}

// SetMemoryLimit fits the parts of uploads to a process with so many bytes; 0 is no limit. No other call may run meanwhile.
func (p *Place) SetMemoryLimit(bytes uint64) { p.memory = bytes }

// bucket returns nil for a directory.
func (p *Place) bucket() *bucket.Prefix {
	b, _ := p.in.(*bucket.Prefix)
	return b
}

// ends reports whether an error concerns all folders.
func ends(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errors.Is(err, bucket.ErrAway))
}

// Close closes the connections to a bucket.
func (p *Place) Close() { p.in.Close() }

// String returns the path or the address.
func (p *Place) String() string { return p.in.String() }

// State says whether a backup can be restored.
type State string

// The states of a backup.
const (
	Good       State = "good"
	Gaps       State = "gaps"       // it can be restored, but may lack messages
	Unfinished State = "unfinished" // it has no manifest: its writer still runs, or has failed
	Damaged    State = "damaged"    // a file is missing or has another size, or the manifest is invalid
	Unreadable State = "unreadable" // the place did not give its list or its manifest, or that has a later format; so it may be good
)

// Entry describes a backup in a place.
type Entry struct {
	Name     string    `json:"name"`
	Dir      string    `json:"dir"` // the path or address that perdure restore takes
	State    State     `json:"state"`
	Why      string    `json:"why,omitempty"` // it has gaps, is damaged, or is unreadable
	Made     time.Time `json:"made,omitzero"`
	Realm    string    `json:"realm,omitempty"`
	Bytes    uint64    `json:"bytes"`
	Messages uint64    `json:"messages"`

	folder   backup.Folder
	manifest *backup.Manifest // nil unless it is valid
	files    map[string]int64
	applied  map[string]uint64 // the last entry in the copy of each cluster; nil without a manifest
	unread   error             // why the folder cannot be read
}

// has reports whether the folder has a file with its size.
func (e *Entry) has(f backup.File) bool {
	size, found := e.files[f.Name]
	return found && uint64(size) == f.Bytes
}

var errWithheld = errors.New("the list of the folder has the file, but the place does not give it; try again")

// listed is a folder whose list has just shown the files that are opened.
type listed struct{ backup.Folder }

// Open implements [backup.Folder].
func (l listed) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	f, err := l.Folder.Open(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		err = &fs.PathError{Op: "open", Path: l.String() + "/" + name, Err: errWithheld}
	}
	return f, err
}

// Read reads the manifest of the backup.
func (e *Entry) Read(ctx context.Context) (*backup.Backup, error) {
	return backup.ReadIn(ctx, e.folder)
}

const (
	manifestName = "manifest.json"
	nameTime     = "20060102T150405Z"
)

// seriesName matches the name of a backup of the series. Its groups are the number, the time, the realm and the promotion.
var seriesName = regexp.MustCompile(`^([0-9]{6,18})-([0-9]{8}T[0-9]{6}Z)-([0-9a-f]{8})(?:-p([0-9]{1,18}))?-[0-9a-f]{8}$`)

// parseName returns the parts of a name. The number is 0 if the name is not of the series.
func parseName(name string) (number uint64, began time.Time, realm string) {
	parts := seriesName.FindStringSubmatch(name)
	if parts == nil {
		return 0, began, ""
	}
	number, _ = strconv.ParseUint(parts[1], 10, 64) // it has only digits, and fits
	began, _ = time.Parse(nameTime, parts[2])       // after an error, the backup counts as old
	return number, began, parts[3]
}

// promotionOf returns the number of the last promotion of a site that the writer of a backup knew.
func promotionOf(name string) (promotion uint64) {
	if parts := seriesName.FindStringSubmatch(name); parts != nil {
		promotion, _ = strconv.ParseUint(parts[4], 10, 64) // it is 0 if the name has none
	}
	return promotion
}

// compareNames orders names, the oldest first. Those that are not of the series come before all others.
func compareNames(a, b string) int {
	first, _, _ := parseName(a)
	second, _, _ := parseName(b)
	return cmp.Or(cmp.Compare(first, second), cmp.Compare(promotionOf(a), promotionOf(b)), strings.Compare(a, b))
}

func inSeries(name string) bool {
	number, _, _ := parseName(name)
	return number > 0
}

// names returns the names of the series, the newest first.
func (p *Place) names(ctx context.Context) ([]string, error) {
	names, err := p.in.Folders(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return !inSeries(name) })
	slices.SortFunc(names, func(a, b string) int { return compareNames(b, a) })
	return names, err
}

// describe returns the entry of a folder, or nil if it has no files. An error means that the state is not known.
func describe(ctx context.Context, name string, folder backup.Folder) (*Entry, error) {
	files, err := folder.Files(ctx)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	} else if len(files) == 0 {
		return nil, nil
	}
	e := &Entry{Name: name, Dir: folder.String(), State: Unfinished, folder: folder, files: files}
	_, e.Made, _ = parseName(name)
	for _, size := range files {
		e.Bytes += uint64(size)
	}
	if _, finished := files[manifestName]; !finished {
		return e, nil
	}
	b, err := backup.ReadIn(ctx, listed{folder})
	if errors.Is(err, errWithheld) {
		now, failed := folder.Files(ctx)
		if _, still := now[manifestName]; !still && (failed == nil || errors.Is(failed, fs.ErrNotExist)) {
			return e, nil // another writer deletes the backup
		}
	}
	if errors.Is(err, backup.ErrNewer) {
		e.State, e.Why, e.unread = Unreadable, err.Error(), err
		return e, nil
	} else if errors.Is(err, backup.NoBackup) {
		e.State, e.Why = Damaged, err.Error()
		return e, nil
	} else if err != nil {
		return nil, err
	}
	m := b.Manifest
	e.State, e.Made, e.Realm, e.manifest = Good, m.Made, m.Realm, m
	if gaps := m.Gaps(); len(gaps) > 0 {
		e.State, e.Why = Gaps, strings.Join(gaps, "; ")
	}
	e.Bytes, e.Messages = Totals(m)
	e.applied = map[string]uint64{}
	for _, c := range m.Clusters {
		e.applied[c.Name] = max(c.Applied, 1)
	}
	for _, f := range filesOf(m) {
		if !e.has(f) {
			e.State, e.Why = Damaged, f.Name+" is missing, or has another size"
		}
	}
	return e, nil
}

func filesOf(m *backup.Manifest) []backup.File {
	files := []backup.File{m.File}
	if m.Users != nil {
		files = append(files, *m.Users)
	}
	for _, c := range m.Clusters {
		files = append(files, c.File)
	}
	return files
}

// Totals returns the size of the files that a manifest lists, and how many messages they have.
func Totals(m *backup.Manifest) (bytes, messages uint64) {
	for _, f := range filesOf(m) {
		bytes += f.Bytes
	}
	for _, c := range m.Clusters {
		messages += c.Messages
	}
	return bytes, messages
}

func (p *Place) unreadable(name string, err error) *Entry {
	return &Entry{Name: name, Dir: p.in.Folder(name).String(), State: Unreadable, Why: err.Error(), unread: err}
}

// entries describes the folders with these names. It stops after the first one for which last is true. One folder that cannot
// be read, such as another user's, must not end all backups. Nobody deletes it.
func (p *Place) entries(ctx context.Context, names []string, last func(*Entry) bool) (list []*Entry, _ error) {
	for _, name := range names {
		e, err := describe(ctx, name, p.in.Folder(name))
		if ends(ctx, err) {
			return nil, err
		} else if err != nil {
			e = p.unreadable(name, err)
		} else if e == nil {
			continue
		}
		if list = append(list, e); last != nil && last(e) {
			break
		}
	}
	return list, nil
}

// itself returns the entry of the place if that is a single backup, and otherwise nil.
func (p *Place) itself(ctx context.Context) (*Entry, error) {
	files, err := p.in.Files(ctx)
	if _, finished := files[manifestName]; !finished {
		return nil, err
	}
	return describe(ctx, ".", p.in)
}

// List returns the backups in the place, the oldest first. Finished backups that a user has named come before the series.
func (p *Place) List(ctx context.Context) ([]*Entry, error) {
	if e, err := p.itself(ctx); err != nil {
		return nil, err
	} else if e != nil {
		return []*Entry{e}, nil
	}
	names, err := p.in.Folders(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(names, compareNames)
	var list []*Entry
	for _, name := range names {
		switch e, err := describe(ctx, name, p.in.Folder(name)); {
		case ends(ctx, err):
			return nil, err
		case err != nil && (inSeries(name) || !errors.Is(err, fs.ErrPermission)): // a disk has lost+found
			list = append(list, p.unreadable(name, err))
		case e != nil && (inSeries(name) || e.State != Unfinished):
			list = append(list, e)
		}
	}
	named := 0
	for named < len(list) && !inSeries(list[named].Name) {
		named++
	}
	slices.SortStableFunc(list[:named], func(a, b *Entry) int { return a.Made.Compare(b.Made) })
	return list, nil
}

// Recent returns the backups of the series from the newest one to the newest good one.
func (p *Place) Recent(ctx context.Context) ([]*Entry, error) {
	names, err := p.names(ctx)
	if err != nil {
		return nil, err
	}
	return p.entries(ctx, names, func(e *Entry) bool { return e.State == Good })
}

// OtherRealm returns the newest finished backup of the series that is not of the same realm as the backup dir, or nil.
// The user may want that one: dir may be of a rehearsal.
func (p *Place) OtherRealm(ctx context.Context, dir string) (*Entry, error) {
	_, _, own := parseName(filepath.Base(dir))
	if own == "" || dir == p.String() {
		return nil, nil
	}
	names, err := p.names(ctx)
	if err != nil {
		return nil, err
	}
	finished := func(e *Entry) bool { return e.State != Unfinished }
	list, err := p.entries(ctx, slices.DeleteFunc(names, func(name string) bool {
		_, _, tag := parseName(name)
		return tag == own
	}), finished)
	if i := slices.IndexFunc(list, finished); i >= 0 {
		return list[i], nil
	}
	return nil, err
}

// directory is the storage of a directory.
type directory struct{ backup.Dir }

func (d directory) path(name string) string { return filepath.Join(d.String(), name) }

// Folder implements storage.
func (d directory) Folder(name string) backup.Folder { return backup.Dir(d.path(name)) }

// Folders implements storage.
func (d directory) Folders(context.Context) (names []string, _ error) {
	entries, err := os.ReadDir(d.String())
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Tidy implements storage. It removes the folders that are empty.
func (d directory) Tidy(ctx context.Context, chosen func(string) bool) error {
	names, err := d.Folders(ctx)
	for _, name := range names {
		if chosen(name) {
			_ = os.Remove(d.path(name)) // it fails for those with files
		}
	}
	return err
}

// Close implements storage.
func (directory) Close() {}

// makeFolder makes a directory that survives a power loss. A bucket needs none.
func makeFolder(f backup.Folder) error {
	switch f.(type) {
	case backup.Dir, directory:
		return wholefile.MakeDir(f.String())
	}
	return nil
}
