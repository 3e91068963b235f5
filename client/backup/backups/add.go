package backups

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/internal/bucket"
)

// cleanPatience bounds the removal of a backup that has failed. The next good backup removes what remains.
const cleanPatience = 3 * time.Second

// tidiedBack is over how many good backups a writer that keeps all looks for unfinished ones. With one an hour, it outlasts mayRun.
const tidiedBack = 30

// Added is a backup that [Place.Add] has finished.
type Added struct {
	Dir      string
	Manifest *backup.Manifest
	Deleted  []string // the names of the older backups that Add has deleted
	// These are warnings. Remains says why the place has more backups than it should, and Untidy why it may have parts of broken ones.
	Remains, Untidy error
}

// Prepare makes the directory of the place if its parent exists, and returns an error if the place cannot take a series.
func (p *Place) Prepare(ctx context.Context) error {
	if err := makeFolder(p.in); err != nil {
		return err
	}
	single, err := p.itself(ctx)
	if single != nil {
		return &backup.Error{Reason: backup.Occupied, Message: fmt.Sprintf("%s holds a single backup; give another place for a series", p)}
	}
	return err
}

// realmTag returns the part of a name that stands for a realm.
func realmTag(id string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(id))) }

// Of reports whether the realm with an id has made a backup of the series.
func (e *Entry) Of(realmID string) bool {
	_, _, tag := parseName(e.Name)
	return tag == realmTag(realmID)
}

// Promotion returns the number of the last promotion of a site that the writer of the backup knew.
func (e *Entry) Promotion() uint64 { return promotionOf(e.Name) }

// errDisplaced is the error of a slow writer.
var errDisplaced = errors.New("a later backup has finished first, and has deleted this one")

// Add adds a backup to a prepared place, and then deletes all but the newest keep good ones. With keep 0, it deletes only
// unfinished ones.
//
// If the backup has gaps, Add returns it together with an error.
func (p *Place) Add(ctx context.Context, c *client.Client, keep int, opts ...backup.Option) (*Added, error) {
	status, err := c.Admin().BriefStatus(ctx, true)
	if err != nil {
		return nil, err
	}
	names, err := p.names(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if e := (Entry{Name: name}); e.Of(status.RealmID) && e.Promotion() > status.Promotion {
			return nil, fmt.Errorf("%s is of a site that was promoted, and these servers have missed that; "+
				"back up the promoted site, or give another place", p.in.Folder(name))
		}
	}
	if !slices.ContainsFunc(names, func(name string) bool { return (&Entry{Name: name}).Of(status.RealmID) }) {
		if err := p.Admits(ctx, c); err != nil {
			return nil, err
		}
	}
	var last uint64
	if len(names) > 0 {
		last, _, _ = parseName(names[0])
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // it never fails
	origin := realmTag(status.RealmID)
	if status.Promotion > 0 {
		origin += fmt.Sprint("-p", status.Promotion)
	}
	name := fmt.Sprintf("%06d-%s-%s-%x", last+1, time.Now().UTC().Format(nameTime), origin, random)
	folder := p.in.Folder(name)
	if err := cmp.Or(makeFolder(folder), p.expect(ctx, c, folder)); err != nil {
		return nil, err
	}
	m, err := backup.CreateIn(ctx, c, folder, opts...)
	if m == nil {
		p.abandon(ctx, name)
		if ends(ctx, err) {
			return nil, err
		}
		if recent, _ := p.Recent(ctx); slices.ContainsFunc(recent, func(e *Entry) bool { return e.State == Good && compareNames(e.Name, name) > 0 }) {
			return nil, fmt.Errorf("%w: %w", errDisplaced, err)
		}
		return nil, err
	}
	added := &Added{Dir: folder.String(), Manifest: m}
	remains := p.prune(ctx, added, name, status.RealmID, keep)
	switch {
	case errors.Is(remains, errDisplaced):
		return nil, remains
	case remains != nil && keep > 0:
		added.Remains = fmt.Errorf("the backup is finished, but older ones were not deleted: %w", remains)
	case remains != nil:
		added.untidy(remains, keep)
	}
	return added, err
}

// untidy notes a failure to remove what broken backups have left. With keep 0, the place may forbid that on purpose.
func (a *Added) untidy(err error, keep int) {
	if err != nil && (keep > 0 || !errors.Is(err, fs.ErrPermission)) {
		a.Untidy = fmt.Errorf("the backup is finished, but broken ones may still take room: %w", err)
	}
}

// expect prepares a folder in a bucket for the largest cluster.
func (p *Place) expect(ctx context.Context, c *client.Client, folder backup.Folder) error {
	b, ok := folder.(*bucket.Prefix)
	if !ok {
		return nil
	}
	status, err := c.Admin().Status(ctx)
	if err != nil {
		return err
	}
	name, largest := "", uint64(0)
	for _, cluster := range status.Clusters {
		var size uint64
		for _, s := range cluster.Stores {
			size += s.Bytes
		}
		if size > largest {
			name, largest = cluster.Name, size
		}
	}
	if err := b.Expect(largest, p.memory); err != nil {
		return fmt.Errorf("cluster %s: %w", name, err)
	}
	return nil
}

// ErrOtherRealm means that a place takes no backup of a realm, because it has those of another one.
var ErrOtherRealm = errors.New("it has the backups of another realm")

// Admits returns an error unless the place can take the first backup of a realm. If it has those of another one, the realm must
// come from a finished restore. Otherwise new servers could add an empty backup, and perdure restore would take that one.
func (p *Place) Admits(ctx context.Context, c *client.Client) error {
	list, err := p.Recent(ctx)
	if list = slices.DeleteFunc(list, func(e *Entry) bool { return e.State == Unfinished }); len(list) == 0 {
		return err
	}
	status, err := c.Admin().Status(ctx)
	if err != nil {
		return err
	}
	if restored(status.Clusters, list) {
		return nil
	}
	return fmt.Errorf("%s: %w; run perdure restore %[1]s, and leave no cluster suspended, or give a new place; "+
		"servers notice a finished restore within 15 seconds", p, ErrOtherRealm)
}

// restored reports whether clusters come from one of some backups. Servers also load states by themselves, as when a store moves.
// Only a restore loads each cluster of its backup. A cluster in memory may have forgotten that.
func restored(clusters []client.ClusterStatus, list []*Entry) (loaded bool) {
	for _, c := range clusters {
		inAll := !slices.ContainsFunc(list, func(e *Entry) bool { return e.applied != nil && e.applied[c.Name] == 0 })
		inAny := inAll || slices.ContainsFunc(list, func(e *Entry) bool { return e.applied[c.Name] > 0 })
		if c.Suspended || inAll && !c.Loaded && len(c.Stores) > 0 && c.Durability != "memory" {
			return false
		}
		loaded = loaded || inAny && c.Loaded
	}
	return loaded
}

// abandon removes a backup that has failed, as far as the place answers.
func (p *Place) abandon(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanPatience)
	defer cancel()
	e, err := describe(ctx, name, p.in.Folder(name))
	// The manifest may have arrived although its request failed. Then the backup has passed its check, and others may count on it.
	if err == nil && (e == nil || e.State == Unfinished && e.delete(ctx) == nil) {
		_ = p.in.Tidy(ctx, func(folder string) bool { return folder == name }) // see cleanPatience
	}
}

// prune deletes the backups that the finished backup own makes unnecessary, and notes them in added.
func (p *Place) prune(ctx context.Context, added *Added, own, realmID string, keep int) error {
	names, err := p.names(ctx)
	if err != nil {
		return err
	}
	older := func(name string) bool { return inSeries(name) && compareNames(name, own) < 0 }
	// A series that keeps all may be very long. The writers of the recent backups have tidied the earlier ones.
	good := 0
	list, err := p.entries(ctx, slices.DeleteFunc(names, func(name string) bool { return name != own && !older(name) }), func(e *Entry) bool {
		if e.State == Good {
			good++
		}
		return keep == 0 && good == tidiedBack
	})
	if err != nil {
		return err
	} else if len(list) > 0 && list[0].Name == own && list[0].unread != nil {
		return list[0].unread
	} else if len(list) == 0 || list[0].Name != own || list[0].State != Good && list[0].State != Gaps {
		return errDisplaced
	}
	var failed error // one folder must not keep all others
	for _, e := range slices.Backward(surplus(list, realmID, keep)) {
		switch err := e.delete(ctx); {
		case ends(ctx, err):
			return err
		case err != nil:
			failed = cmp.Or(failed, err)
		default:
			added.Deleted = append(added.Deleted, e.Name)
		}
	}
	added.untidy(p.in.Tidy(ctx, func(name string) bool {
		return slices.Contains(added.Deleted, name) || list[0].State == Good && older(name) && !mayRun(name, realmID)
	}), keep)
	return failed
}

// mayRun reports whether another realm may still write a backup. Two realms do not know of each other, so they take no turns.
func mayRun(name, realmID string) bool {
	_, began, tag := parseName(name)
	return tag != realmTag(realmID) && time.Since(began) < 24*time.Hour
}

// surplus returns the backups to delete. list begins with the backup that was just finished, and has all older ones, the newest first.
//
// A good backup makes the unfinished ones unnecessary, and all that are older than keep good ones. A backup with gaps only
// displaces others with gaps, so that these do not fill the place while a cluster is down. The most advanced copy of each cluster stays.
func surplus(list []*Entry, realmID string, keep int) (doomed []*Entry) {
	own, newer, copied := list[0].State, map[State]int{}, map[string]uint64{}
	for _, e := range list {
		finished, needed := e.State != Unfinished, false
		for name, applied := range e.applied {
			if e.Of(realmID) && e.State != Damaged && applied > copied[name] {
				copied[name], needed = applied, true
			}
		}
		switch {
		case e.unread != nil, mayRun(e.Name, realmID), e.Of(realmID) && e.Promotion() > list[0].Promotion():
		case !finished && own == Good:
			doomed = append(doomed, e)
		case !finished || keep == 0 || !e.Of(realmID):
		case own == Good && newer[Good] >= keep, own == Gaps && e.State == Gaps && newer[Gaps] >= keep && !needed:
			doomed = append(doomed, e)
		}
		if e.Of(realmID) {
			newer[e.State]++
		}
	}
	return doomed
}

// delete removes the files of a backup. The manifest is the first, so that an interruption leaves an unfinished backup.
func (e *Entry) delete(ctx context.Context) error {
	if _, finished := e.files[manifestName]; finished {
		if err := e.folder.Remove(ctx, manifestName); err != nil {
			return err
		}
	}
	for name := range e.files {
		if name == manifestName {
			continue
		}
		if err := e.folder.Remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
