package backup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// Verify proves without a server that the backup can be restored. It reads every file to its end, and
// checks every record. It finds each store of the definition in a file, with durables that fit. If a file
// has changed since the backup was made, the error is [Different]. If the files do not belong together,
// it is [NoBackup].
//
// A backup with gaps passes: see [Manifest.Gaps].
func (b *Backup) Verify(ctx context.Context) error {
	var document []byte
	if err := b.read(ctx, &b.Manifest.File, func(in io.Reader) (err error) {
		if document, err = io.ReadAll(io.LimitReader(in, realm.MaxDocument+1)); err != nil {
			return err
		}
		return b.Manifest.File.check(ctx, bytes.NewReader(document))
	}); err != nil {
		return err
	}
	r, err := realm.ParseAccepted(b.Manifest.File.Name, document)
	if err != nil {
		return err
	}
	r = r.Split()
	if b.Manifest.Users != nil {
		if err := b.read(ctx, b.Manifest.Users, func(in io.Reader) error { return b.readUsers(ctx, in) }); err != nil {
			return err
		}
	}
	if err := b.Manifest.lists(r); err != nil {
		return err
	}
	states := make([]*state, len(b.Manifest.Clusters))
	for i := range states {
		states[i] = &state{Cluster: &b.Manifest.Clusters[i]}
		if err := b.read(ctx, &states[i].File, func(in io.Reader) error { return states[i].read(ctx, in) }); err != nil {
			return err
		}
		b.level = max(b.level, states[i].manifest.Level)
	}
	if b.plan, err = newPlan(b.Manifest, r, states); err != nil {
		return err
	}
	b.realm, b.document = r, realm.Portable(document)
	return nil
}

// Notes describes, after Verify, where the state files differ from the definition without harm to a
// restoration. That happens if a cluster had not adopted the newest definition.
func (b *Backup) Notes() []string { return slices.Clone(b.plan.notes) }

// lists returns an error unless the manifest lists exactly the clusters of a definition.
func (m *Manifest) lists(r *realm.Realm) error {
	var names []string
	for _, c := range m.Clusters {
		names = append(names, c.Name)
	}
	for _, c := range m.Missing {
		names = append(names, c.Name)
	}
	for _, name := range names {
		if r.Cluster(name) == nil {
			return errorf(NoBackup, "%s lists cluster %s, which its realm definition does not have", manifestName, name)
		}
	}
	if len(r.Clusters) != len(names) {
		return errorf(NoBackup, "%s lists %s, the realm definition has %d", manifestName, usertext.Count(len(names), "cluster"), len(r.Clusters))
	}
	return nil
}

// state is a state file of a backup, with what a load compares to the definition.
type state struct {
	*Cluster
	manifest *statefile.Manifest
	durables map[uint32][]statefile.Durable // by the position of their store
	links    *crossings
}

// read reads and checks the whole file.
func (s *state) read(ctx context.Context, in io.Reader) error {
	s.durables, s.links = map[uint32][]statefile.Durable{}, newCrossings()
	var wrong error
	if err := s.scan(ctx, in, func(in io.Reader) {
		s.manifest, _, wrong = statefile.Verify(bufio.NewReaderSize(in, checkPiece), func(r statefile.Record) error {
			if d, ok := r.(*statefile.Durable); ok {
				s.durables[d.Store] = append(s.durables[d.Store], statefile.Durable{Name: d.Name, Kind: d.Kind, Matcher: d.Matcher, Dynamic: d.Dynamic})
			}
			return s.links.add(r)
		})
	}); err != nil {
		return err // another sum explains all other errors
	}
	switch {
	case wrong != nil:
		return fmt.Errorf("%s: %w", s.File.Name, wrong)
	case s.manifest.StateHash != s.StateHash:
		return errorf(Different, "%s has state hash %s, %s lists %s", s.File.Name, s.manifest.StateHash, manifestName, s.StateHash)
	}
	return nil
}

// read opens a file of the backup for do.
func (b *Backup) read(ctx context.Context, f *File, do func(io.Reader) error) error {
	in, err := b.dir.Open(ctx, f.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the backup in %s is damaged: it has no %s; put that file back, or use another backup: %w", b.dir, f.Name, err)
	} else if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	defer in.Close() // it was only read
	return do(in)
}
