package backups

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/perdure/perdure/client/backup"
)

// newestCopies returns the newest whole copy of each cluster. list begins with the newest backup.
func newestCopies(list []*Entry) map[string]Copy {
	newest := map[string]Copy{}
	for _, e := range list {
		for _, c := range e.Copies() {
			if _, found := newest[c.Name]; !found && c.Whole() {
				newest[c.Name] = c
			}
		}
	}
	return newest
}

// Newest is like Choose, but takes the newest definition and the newest copy of each cluster, from several backups if necessary.
// Its Verify proves that these fit together.
func (p *Place) Newest(ctx context.Context) (*Choice, error) {
	list, err := p.finished(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(list, func(e *Entry) bool {
		m := e.manifest
		return m != nil && e.has(m.File) && (m.Users == nil || e.has(*m.Users))
	})
	if at < 0 {
		return p.chooseAmong(ctx, list)
	}
	base, newest := list[at], newestCopies(list)
	m, choice := *base.manifest, &Choice{Passed: list[:at]}
	m.Clusters, m.Missing, m.LinkGaps = nil, nil, nil
	var wanted []backup.Missing
	for _, c := range base.Copies() {
		wanted = append(wanted, backup.Missing{Name: c.Name, Why: "its file is damaged"})
	}
	mix := &mixture{Folder: base.folder, copies: map[string]Copy{}}
	for _, w := range append(wanted, base.Missing()...) {
		c, found := newest[w.Name]
		if !found {
			m.Missing = append(m.Missing, w)
			continue
		}
		m.Clusters, choice.Mixed = append(m.Clusters, mix.add(c)), append(choice.Mixed, c)
	}
	if !slices.ContainsFunc(choice.Mixed, func(c Copy) bool { return c.In != base }) {
		return p.read(ctx, base.folder, &Choice{Passed: choice.Passed})
	}
	if mix.manifest, err = json.Marshal(&m); err != nil {
		return nil, err
	}
	return p.read(ctx, mix, choice)
}

// Verify is that of the backup. For copies of several backups, it also gives the manifest the gaps of their links.
func (c *Choice) Verify(ctx context.Context) error {
	err := c.Backup.Verify(ctx)
	if err == nil && c.Mixed != nil {
		c.Manifest.LinkGaps = c.LinkGaps()
	}
	return err
}

// mixture presents the files of several backups as one backup. It is only read.
type mixture struct {
	backup.Folder // has the definition and the users

	manifest []byte
	copies   map[string]Copy // by their files in the manifest
}

// add returns a copy as the manifest lists it. Two backups may have given one name to the files of different clusters.
func (m *mixture) add(c Copy) backup.Cluster {
	listed := c.Cluster
	for n := 1; m.copies[listed.File.Name].In != nil; n++ {
		listed.File.Name = fmt.Sprintf("cluster-%d.state", n)
	}
	m.copies[listed.File.Name] = c
	return listed
}

// Open implements [backup.Folder].
func (m *mixture) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name == manifestName {
		return io.NopCloser(bytes.NewReader(m.manifest)), nil
	}
	if c, ok := m.copies[name]; ok {
		return c.In.folder.Open(ctx, c.File.Name)
	}
	return m.Folder.Open(ctx, name)
}
