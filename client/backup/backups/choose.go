package backups

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/perdure/perdure/client/backup"
)

// A restore uses its servers up, so a wrong choice is hard to correct. Choose therefore never passes over newer data.
//
// For example, a small cluster is down for a day, and each backup of that day has a gap. The last good backup lacks a day
// of all other clusters, and the newest one lacks the small cluster. Only the operator can say which matters, or take the newest
// copy of each cluster.

// Choice is what a restore reads.
type Choice struct {
	*backup.Backup
	Dir    string   // the path or address of the backup; if Mixed, of the one that gives the definition
	Passed []*Entry // the newer backups that are finished
	// Mixed has the origin of each cluster, if several backups give them.
	Mixed []Copy

	files *spool
}

// Copy is the state of a cluster in a backup.
type Copy struct {
	backup.Cluster
	In *Entry
}

// Whole reports whether the file of the copy has its size.
func (c Copy) Whole() bool { return c.In.has(c.File) }

// Copies returns the clusters that the manifest of the backup lists.
func (e *Entry) Copies() (copies []Copy) {
	if e.manifest == nil {
		return nil
	}
	for _, c := range e.manifest.Clusters {
		copies = append(copies, Copy{c, e})
	}
	return copies
}

// Missing returns the clusters that the backup omits.
func (e *Entry) Missing() []backup.Missing {
	if e.manifest == nil {
		return nil
	}
	return e.manifest.Missing
}

// adds reports whether a backup may have anything that an older one lacks. Log entries cannot tell that: a cluster may begin a new log.
func (e *Entry) adds(older *Entry) bool {
	if e.manifest == nil || e.manifest.File.SHA256 != older.manifest.File.SHA256 || !reflect.DeepEqual(e.manifest.Users, older.manifest.Users) {
		return true
	}
	had := older.Copies()
	return slices.ContainsFunc(e.Copies(), func(c Copy) bool {
		return !slices.ContainsFunc(had, func(o Copy) bool { return o.Name == c.Name && o.StateHash == c.StateHash })
	})
}

// UndecidedError means that the best backup of a series lacks data that another one has.
type UndecidedError struct {
	// Backups has the newest backup, those with the newest copy of a cluster, and the best one.
	Backups []*Entry
	// TwoRealms says that two realms have written side by side. Backups then has the newest backup of each.
	TwoRealms bool
}

// Error implements error.
func (e *UndecidedError) Error() string {
	if e.TwoRealms {
		return fmt.Sprintf("two realms have written into the series side by side, as after a rehearsal; give the newest backup of the right one, %s or %s",
			e.Backups[0].Dir, e.Backups[1].Dir)
	}
	return "the newest backup is not complete, and the older ones may lack its messages"
}

// checkRealm returns an [*UndecidedError] if another realm has finished a backup since the realm of the newest one began its first.
// A realm that was restored only follows the lost one. names begins with the newest.
func (p *Place) checkRealm(ctx context.Context, names []string, newest *Entry) error {
	_, _, own := parseName(newest.Name)
	var since, others []string
	for _, name := range names {
		_, _, tag := parseName(name)
		if tag == own {
			since = others
		} else {
			others = append(others, name)
		}
	}
	finished := func(e *Entry) bool { return e.State != Unfinished }
	list, err := p.entries(ctx, since, finished)
	at := slices.IndexFunc(list, finished)
	if at < 0 {
		return err
	}
	return &UndecidedError{Backups: []*Entry{newest, list[at]}, TwoRealms: true}
}

// finished returns the finished backups of the series, from the newest one to the newest good one.
func (p *Place) finished(ctx context.Context) ([]*Entry, error) {
	if single, err := p.itself(ctx); single != nil || err != nil {
		return nil, err
	}
	names, err := p.names(ctx)
	if err != nil {
		return nil, err
	}
	list, err := p.entries(ctx, names, func(e *Entry) bool { return e.State == Good || e.unread != nil })
	if n := len(list); n > 0 && list[n-1].unread != nil { // it may be the newest good one
		if errors.Is(list[n-1].unread, backup.ErrNewer) {
			return nil, fmt.Errorf("%w, or give the folder of an older backup that perdure backup ls shows", list[n-1].unread)
		}
		return nil, list[n-1].unread
	}
	list = slices.DeleteFunc(list, func(e *Entry) bool { return e.State == Unfinished })
	if err == nil && len(list) > 0 {
		err = p.checkRealm(ctx, names, list[0])
	}
	return list, err
}

// Choose returns the backup to restore. That is the place itself, if it is a single backup. Otherwise it is the newest good one
// of the series or, without any, the newest one with gaps. If a newer one has more, or two realms have written side by side,
// the error is an [*UndecidedError].
func (p *Place) Choose(ctx context.Context) (*Choice, error) {
	list, err := p.finished(ctx)
	if err != nil {
		return nil, err
	}
	return p.chooseAmong(ctx, list)
}

func (p *Place) chooseAmong(ctx context.Context, list []*Entry) (*Choice, error) {
	for _, state := range []State{Good, Gaps, Damaged} { // Verify explains the damage
		i := slices.IndexFunc(list, func(e *Entry) bool { return e.State == state })
		if i < 0 {
			continue
		}
		newest := newestCopies(list)
		elsewhere := slices.ContainsFunc(list[i].Missing(), func(c backup.Missing) bool { return newest[c.Name].In != nil })
		if !elsewhere && !slices.ContainsFunc(list[:i], func(e *Entry) bool { return e.adds(list[i]) }) {
			return p.read(ctx, list[i].folder, &Choice{Passed: list[:i]})
		}
		shown := map[*Entry]bool{list[0]: true, list[i]: true}
		for _, c := range newest {
			shown[c.In] = true
		}
		return nil, &UndecidedError{Backups: slices.DeleteFunc(list, func(e *Entry) bool { return !shown[e] })}
	}
	choice, err := p.read(ctx, p.in, &Choice{})
	if !errors.Is(err, backup.NoBackup) {
		return choice, err
	}
	switch all, _ := p.List(ctx); { // it only improves the advice
	case len(all) > 0 && all[0].Name == ".":
	case len(all) > 0 && all[0].State != Unfinished:
		err = &backup.Error{Reason: backup.NoBackup, Message: fmt.Sprintf("%s holds backups with names of their own; give one that perdure backup ls shows", p)}
	case p.bucket() != nil:
		err = &backup.Error{Reason: backup.NoBackup, Message: fmt.Sprintf("%s holds no finished backup; check its name; "+
			"if the backups were deleted from a bucket with versions, remove their delete markers", p)}
	}
	return nil, err
}

// read completes a choice with the backup in a folder.
func (p *Place) read(ctx context.Context, folder backup.Folder, c *Choice) (_ *Choice, err error) {
	c.Dir, c.files = folder.String(), &spool{Folder: folder}
	if p.bucket() != nil {
		folder = c.files
	}
	if c.Backup, err = backup.ReadIn(ctx, folder); err != nil {
		return nil, err
	}
	return c, nil
}
