package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/internal/wholefile"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// Prepare makes the directory for a backup. If the directory exists, it must be empty or hold
// an incomplete backup; otherwise the error is [Occupied]. Create does the same. Call Prepare
// to find out before the program connects to servers.
//
// An incomplete backup has the file incomplete-backup.txt, which lists what Create may replace. Create
// never replaces other files.
func Prepare(dir string) error {
	if err := wholefile.MakeDir(dir); err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	_, err := vacant(context.Background(), Dir(dir))
	return err
}

// Create writes the realm definition and the state of every cluster to the directory dir, while
// clients continue. See [Prepare] for what dir may hold. After a failure, dir is not a backup,
// and Create can use it again. Before it completes the backup, Create proves it with [Backup.Verify].
//
// A cluster without a leader does not stop the backup: Create copies the most advanced of its
// services, or omits the cluster if no service runs. Then Create returns the manifest together
// with an error that is [Incomplete].
//
// Create pauses links that form a cycle between clusters, while it copies their clusters. It resumes
// them also after a failure or the end of ctx. If the program dies or its disk hangs, they continue within about a minute.
// After all errors but [Incomplete], the manifest is nil.
func Create(ctx context.Context, c *client.Client, dir string, opts ...Option) (*Manifest, error) {
	if err := Prepare(dir); err != nil {
		return nil, err
	}
	return CreateIn(ctx, c, Dir(dir), opts...)
}

// CreateIn is [Create] for any new folder.
func CreateIn(ctx context.Context, c *client.Client, in Folder, opts ...Option) (*Manifest, error) {
	w := &writer{client: c, dir: in, options: newOptions(opts)}
	w.pauses = pauses{admin: admin.New(c), holds: newHolds(admin.New(c))}
	m, err := w.write(ctx)
	if err != nil {
		m = nil
	} else if gaps := m.Gaps(); len(gaps) > 0 {
		err = errorf(Incomplete, "the backup is not complete: %s", strings.Join(gaps, "; "))
	}
	return m, err
}

// writer makes a backup.
type writer struct {
	client  *client.Client
	dir     Folder
	options *options
	realm   *realm.Realm
	listed  []string // the files in the marker, which the backup may replace
	written []string // the files that it has committed
	// revision is the newest revision of the definition that the backup has heard of.
	revision uint64
	// confirmed says that the core servers have confirmed it during a save. Otherwise doubt may say why not.
	confirmed bool
	doubt     string

	pauses pauses
}

// write writes all files. It begins the manifest first, so that no other writer uses the
// directory meanwhile, and commits it last.
func (w *writer) write(ctx context.Context) (m *Manifest, err error) {
	list, err := w.dir.Create(ctx, manifestName)
	if err != nil {
		return nil, fmt.Errorf("backup: %s: %w", manifestName, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, list.Discard())
		}
	}()
	if w.listed, err = vacant(ctx, w.dir); err != nil { // another writer may have committed its manifest since
		return nil, err
	}
	err = steady(func() (uint64, error) {
		earlier := m
		var err error
		if m, err = w.copyAll(ctx); m == nil {
			return 0, err
		}
		if earlier != nil {
			err = errors.Join(err, w.removeOthers(ctx, earlier, m))
		}
		return m.Revision, err
	}, func() (uint64, error) { return w.newest(ctx) })
	w.pauses.holds.release(ctx)
	if err != nil {
		return nil, err
	}
	b := &Backup{Manifest: m, dir: w.dir}
	if err := b.Verify(ctx); err != nil {
		if errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("the files could not be read back, so they are not a backup: %w", err)
		}
		return nil, fmt.Errorf("the files could not be restored, so they are not a backup: %w", err)
	}
	if m.LinkGaps = b.LinkGaps(); len(m.LinkGaps) > 0 && w.pauses.failed != nil {
		m.LinkGaps = append(m.LinkGaps, "the backup could not pause links: "+w.pauses.reason())
	}
	text, err := m.encode()
	if err == nil {
		_, err = list.Write(text)
	}
	if err == nil {
		err = list.Commit()
	}
	if err == nil && len(w.listed) > 0 {
		_ = w.dir.Remove(ctx, markerName) // the backup is complete, and readers ignore other files
	}
	return m, err
}

// newest returns the newest revision of the definition that any server knows. One server's view may be
// old, and lack a cluster that has confirmed messages.
func (w *writer) newest(ctx context.Context) (uint64, error) {
	found, err := admin.New(w.client).GetRealm(ctx, 0)
	if err != nil {
		return 0, err
	}
	w.revision = max(w.revision, found.Revision)
	if status, err := w.client.Admin().Status(ctx); err == nil { // the saves have checked the revision, too
		w.revision = max(w.revision, status.Revision)
	}
	return w.revision, nil
}

// steadyTries is how often a backup is made because the realm definition changes meanwhile.
const steadyTries = 5

// steady calls do until the realm has the same revision before and after it: a cluster that was
// copied under another definition could not be restored. do returns the revision with which it
// began, or 0. Its error counts only if the revision is the same, because the cluster that it
// names may have been deleted.
func steady(do, revision func() (uint64, error)) error {
	for range steadyTries {
		began, err := do()
		if began == 0 && err != nil {
			return err
		}
		ended, failed := revision()
		switch {
		case failed != nil:
			return errors.Join(err, failed)
		case ended == began:
			return err
		}
	}
	return fmt.Errorf("the realm definition changed during all %d attempts; repeat the backup when no one applies definitions", steadyTries)
}

// removeOthers removes the state files that an earlier attempt wrote, and the last one did not.
func (w *writer) removeOthers(ctx context.Context, earlier, last *Manifest) error {
	for _, old := range earlier.Clusters {
		if slices.ContainsFunc(last.Clusters, func(c Cluster) bool { return c.File.Name == old.File.Name }) {
			continue
		}
		if err := w.remove(ctx, old.File.Name); err != nil {
			return err
		}
	}
	return nil
}

// remove removes a file of an earlier attempt, if it exists. A folder may forbid that: Commit replaces the file, or readers ignore it.
func (w *writer) remove(ctx context.Context, name string) error {
	if !slices.Contains(w.listed, name) && !slices.Contains(w.written, name) {
		return nil
	}
	if err := w.dir.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("backup: %w", err)
	}
	return nil
}

// copyAll writes the realm definition and every cluster. If it fails after it has read the
// definition, it returns the manifest as far as it came, too.
func (w *writer) copyAll(ctx context.Context) (*Manifest, error) {
	found, err := admin.New(w.client).GetRealm(ctx, 0)
	if err == nil && found.Revision < w.revision {
		found, err = admin.New(w.client).GetRealm(ctx, w.revision)
	}
	if err != nil {
		return nil, err
	}
	w.revision, w.confirmed, w.doubt = found.Revision, false, ""
	r, err := realm.ParseAccepted(realmName, found.Document)
	if err != nil {
		return nil, err
	}
	r = r.Split() // each part of a cluster has its own state
	w.realm = r
	m := &Manifest{
		Format: newestFormat, Version: w.options.version, Made: time.Now().UTC().Truncate(time.Second),
		Realm: r.Name, Revision: found.Revision,
	}
	files := clusterFiles(r.Clusters)
	if err := w.claim(ctx, append([]string{realmName, usersName}, files...)...); err != nil {
		return nil, err
	}
	if m.File, err = w.file(ctx, realmName, func(f *summed) error {
		_, err := f.Write(found.Document)
		return err
	}); err != nil {
		return nil, err
	}
	if m.Users, err = w.copyUsers(ctx); err != nil {
		return nil, err
	}
	var errs []error
	order := newOrder(r)
	for step, i := range order.clusters {
		w.pauses.hold(ctx, order.pauses[step])
		cluster := &r.Clusters[i]
		c, err := w.copyCluster(ctx, cluster.Name, files[i])
		var answered *client.Error
		switch {
		case err == nil:
			m.Clusters = append(m.Clusters, *c)
		case ends(ctx, err) || !errors.As(err, &answered):
			return m, fmt.Errorf("cluster %s: %w", cluster.Name, err)
		default:
			m.Missing = append(m.Missing, Missing{cluster.Name, why(err, answered)})
			errs = append(errs, fmt.Errorf("cluster %s: %w", cluster.Name, err))
		}
	}
	if len(m.Clusters) == 0 {
		return m, errors.Join(errs...)
	}
	position := map[string]int{}
	for i := range r.Clusters {
		position[r.Clusters[i].Name] = i
	}
	slices.SortFunc(m.Clusters, func(a, b Cluster) int { return position[a.Name] - position[b.Name] })
	slices.SortFunc(m.Missing, func(a, b Missing) int { return position[a.Name] - position[b.Name] })
	if !w.confirmed {
		m.Doubt = w.doubt
	}
	return m, nil
}

// ends reports whether an error ends the whole backup. An error of a server concerns one cluster. If a
// file cannot be written here, or if the definition has changed, the other clusters would fail, too.
func ends(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, client.ErrRevisionConflict) || !errors.As(err, new(*client.Error)) || errors.As(err, new(*fs.PathError))
}

// why returns the text of a server's error without its code and the name of its package.
func why(err error, answered *client.Error) string {
	return usertext.Plain(err.Error(), func(part string) bool { return part == "client" || part == answered.Reason })
}

// copyCluster copies the state that the leader of a cluster has. If there is no leader, it copies
// the most advanced service that can be copied.
func (w *writer) copyCluster(ctx context.Context, name, file string) (*Cluster, error) {
	from := func(service string) (*Cluster, error) {
		c := &Cluster{Name: name, Service: service}
		var err error
		c.File, err = w.file(ctx, file, func(f *summed) error { return w.save(ctx, c, f) })
		return c, err
	}
	c, err := from("")
	leaderless := errors.Is(err, client.ErrNoLeader) || errors.Is(err, client.ErrMayHaveForgotten)
	if !leaderless || ctx.Err() != nil {
		return c, err
	}
	status, failed := w.client.Admin().Status(ctx)
	if failed != nil {
		return nil, err
	}
	var services []client.ServiceStatus
	for _, c := range status.Clusters {
		if c.Name == name {
			services = c.Services
		}
	}
	slices.SortStableFunc(services, func(a, b client.ServiceStatus) int { return cmp.Compare(b.Applied, a.Applied) })
	for _, s := range services {
		if !s.Running() {
			continue
		}
		if c, failed := from(s.Name); failed == nil || ends(ctx, failed) {
			return c, failed
		}
	}
	return nil, err
}

// file writes a file of the backup completely or not at all. It first removes the file of an earlier
// attempt.
func (w *writer) file(ctx context.Context, name string, write func(*summed) error) (File, error) {
	if err := w.remove(ctx, name); err != nil {
		return File{}, err
	}
	draft, err := w.dir.Create(ctx, name)
	if err != nil {
		return File{}, fmt.Errorf("backup: %s: %w", name, err)
	}
	f := &summed{Draft: draft, sum: sha256.New(), progress: w.pauses.holds.progress}
	if err := write(f); err != nil {
		return File{}, errors.Join(err, f.Discard())
	}
	if err := f.Commit(); err != nil {
		return File{}, fmt.Errorf("backup: %s: %w", name, err)
	}
	w.written = append(w.written, name)
	return File{Name: name, Bytes: f.size, SHA256: hex.EncodeToString(f.sum.Sum(nil))}, nil
}

// summed is a draft with the size and the sum of its content.
type summed struct {
	Draft
	sum      hash.Hash
	size     uint64
	progress func() // called after each write
}

// Write implements [io.Writer].
func (s *summed) Write(b []byte) (int, error) {
	n, err := s.Draft.Write(b)
	s.sum.Write(b[:n])
	s.size += uint64(n)
	s.progress()
	return n, err
}

// Restart implements [Draft].
func (s *summed) Restart() error {
	s.sum.Reset()
	s.size = 0
	return s.Draft.Restart()
}

// save saves the state of a running cluster into f, and completes c from its manifest.
func (w *writer) save(ctx context.Context, c *Cluster, f *summed) error {
	step, end := w.options.follow(c.Name)
	defer end()
	revision := w.revision
	if c.Service != "" {
		revision = 0 // all that it has: a store that moves cannot leave a part without a leader
	}
	saved, err := admin.New(w.client).SaveCluster(ctx, w.realm.Request(w.realm.Cluster(c.Name)), admin.SaveRequest{
		Service: c.Service, Online: true, Revision: revision, Progress: step,
		Out: func() (io.Writer, error) { return f, f.Restart() },
	})
	if err != nil {
		return err
	}
	if !bytes.Equal(saved.SHA256, f.sum.Sum(nil)) {
		return errors.New("the received file differs from the one that the server sent: the sums differ")
	}
	var m statefile.Manifest
	if err := json.Unmarshal(saved.Manifest, &m); err != nil {
		return fmt.Errorf("manifest: %w", err)
	}
	_, c.Messages, _, _ = m.Totals()
	c.Applied, c.StateHash = m.Applied, m.StateHash
	if c.Service == "" { // a leader's doubt can only concern the revision
		w.confirmed, w.doubt = w.confirmed || saved.Doubt == "", saved.Doubt
	}
	return nil
}
