package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// Backup is a backup in a directory, or in another [Folder]. One goroutine at a time may use it.
type Backup struct {
	Manifest *Manifest

	dir Folder
	// realm and document are the definition. Verify sets them and the fields below.
	realm    *realm.Realm
	document []byte
	users    []admin.UserHash
	plan     plan
	level    uint32 // the highest of the states
}

// Read reads the manifest of the backup in dir. If dir does not hold a finished backup, the
// error is [NoBackup].
func Read(dir string) (*Backup, error) {
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return ReadIn(context.Background(), Dir(dir))
}

// ReadIn is [Read] for any folder.
func ReadIn(ctx context.Context, dir Folder) (*Backup, error) {
	text, err := readText(ctx, dir, manifestName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errorf(NoBackup, "%s holds no finished backup: it has no %s; check its name, or make the backup again", dir, manifestName)
	} else if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	m, err := parseManifest(text)
	if err != nil {
		return nil, &Error{Reason: NoBackup, Message: fmt.Sprintf("%s of %s: %v", manifestName, dir, err), newer: errors.Is(err, ErrNewer)}
	}
	return &Backup{Manifest: m, dir: dir}, nil
}

// Restore applies the realm definition of the backup to servers that have none, loads the
// clusters, and resumes them when all are loaded. Before that it calls Verify, unless the program
// has done so. It also replaces the setup of servers that have got neither a message nor a definition since.
//
// Restore changes nothing if servers are missing ([NoServer], see [WithServerMap]), if the servers have
// another definition ([Different]), or if a cluster has been used ([NotEmpty]). If it fails later, the
// error is an [*UnfinishedError]: call Restore again, and it continues. A cluster that was restored from
// this backup before, and resumed since, stays as it is. Restore returns the names of these clusters.
func (b *Backup) Restore(ctx context.Context, c *client.Client, opts ...Option) (kept []string, err error) {
	if b.realm == nil {
		if err := b.Verify(ctx); err != nil {
			return nil, err
		}
	}
	r := &restoration{Backup: b, client: c, options: newOptions(opts), done: map[string]int{}, running: map[string]bool{}}
	if r.realm, r.document, err = b.definition(r.options.servers); err != nil {
		return nil, err
	}
	if err := r.replaceSetup(ctx); err != nil {
		return nil, err
	}
	plan, err := admin.New(c).PlanRealm(ctx, r.document, r.Manifest.File.Name)
	if err != nil {
		return nil, err
	}
	defined := plan.Revision != r.vacant
	if defined {
		if err := r.sameDefinition(ctx, plan); err != nil {
			return nil, err
		}
	}
	if err := locksOut(plan); err != nil && !defined {
		return nil, err
	}
	if err := r.awaitServers(ctx, defined); err != nil {
		return nil, err
	}
	if defined {
		err = r.try(ctx)
	} else {
		err = r.define(ctx)
	}
	if err != nil {
		return nil, err
	}
	return r.loadAll(ctx)
}

// locksOut returns an error if the caller could not work under the definition of a plan.
// The servers would refuse that definition only after they have taken the users.
func locksOut(plan *client.Plan) error {
	if plan.LockedOut == "" {
		return nil
	}
	return &client.Error{Reason: "REALM_INVALID", Message: fmt.Sprintf("nothing was changed: you are user %q, "+
		"and may not restore this backup; log in as a user to whom it grants write-realm and administer", plan.LockedOut)}
}

// restoration loads a verified backup into servers.
type restoration struct {
	*Backup
	client  *client.Client
	options *options

	// realm and document are the definition with the servers of the options.
	realm    *realm.Realm
	document []byte
	// vacant is the revision that counts as no definition: 0, or what is left of a setup.
	vacant uint64
	// done is, by cluster, how many loads precede the last one that an earlier attempt completed.
	done map[string]int
	// running has the clusters that an earlier attempt has resumed, and to which programs or links have written since.
	running map[string]bool
	// oldMatchers says that the realm would misread a bare true or false of the definition.
	oldMatchers bool
}

// define gives a realm without a definition the users and the definition. Its clusters begin suspended, so programs wait.
func (r *restoration) define(ctx context.Context) error {
	err := r.addUsers(ctx)
	if err == nil {
		_, err = r.client.Admin().ApplyRealm(ctx, r.document, firstrealm.Restored, client.IfRevision(r.vacant))
	}
	if r.vacant != 0 && errors.Is(err, client.ErrUnauthenticated) {
		return fmt.Errorf("your user now has the password that it had in the backup; repeat the restore with that one: %w", err)
	}
	return err
}

// testsLevel is the level from which a realm reads a bare true or false in a new matcher as a test of the value.
const testsLevel = 5

// sameDefinition returns an error unless the realm has the definition of the backup. plan is that of its document. If a user has
// applied that document, its bare booleans may have got another meaning, which only a plan with their old one shows.
func (r *restoration) sameDefinition(ctx context.Context, plan *client.Plan) error {
	if spelled := realm.SpellOutMatchers(r.document); !bytes.Equal(spelled, r.document) {
		status, err := r.client.Admin().BriefStatus(ctx, true)
		if err == nil && status.Level >= testsLevel {
			r.oldMatchers = true
			plan, err = admin.New(r.client).PlanRealm(ctx, spelled, r.Manifest.File.Name)
		}
		if err != nil {
			return err
		}
	}
	if len(plan.Changes) > 0 {
		return r.different(plan.Changes)
	}
	return nil
}

// different returns the error for a realm whose definition would get these changes.
func (r *restoration) different(changes []client.Change) error {
	advice := "first run perdure realm apply " + pathIn(r.dir, r.Manifest.File.Name)
	if len(r.options.servers) > 0 {
		advice = "first apply " + pathIn(r.dir, r.Manifest.File.Name) + " with the other servers in it"
	}
	if r.oldMatchers {
		advice += `, in a copy whose matchers have {"exists":true} for each bare true, and {"exists":false} for each bare false`
	}
	if slices.ContainsFunc(changes, func(c client.Change) bool { return c.Destroys }) {
		advice += ", which deletes stores or durables of this realm with their messages"
	}
	if slices.ContainsFunc(changes, func(c client.Change) bool { return strings.Contains(c.Path, ".services[") }) {
		advice += "; if only the servers differ, give perdure restore --map-server OLD=NEW"
	}
	return errorf(Different, "the realm has another definition than the backup (%s, the first: %s %s): restore to servers without a definition, or %s",
		usertext.Count(len(changes), "change"), changes[0].Action, changes[0].Path, advice)
}

// try asks the clusters whether they take their loads, and changes nothing. It returns an error if a
// cluster has been used, unless this backup was restored there and nothing has changed since.
func (r *restoration) try(ctx context.Context) error {
	for _, c := range r.realm.Clusters {
		err := r.tryCluster(ctx, c.Name)
		if errors.Is(err, client.ErrNotEmpty) || errors.Is(err, client.ErrNotSuspended) {
			return &Error{
				Reason: NotEmpty, Cluster: c.Name,
				Message: fmt.Sprintf("cluster %s: nothing is loaded: it has been used, and restore never overwrites data: restore to empty servers", c.Name),
			}
		} else if err != nil {
			return fmt.Errorf("cluster %s: nothing is loaded: %w", c.Name, err)
		}
	}
	return nil
}

// tryCluster tries the loads of a cluster from the last one on, because a cluster recognizes only the
// last load that it has completed.
func (r *restoration) tryCluster(ctx context.Context, name string) error {
	for i, l := range slices.Backward(r.plan.loads[name]) {
		loaded, err := r.load(ctx, name, l, admin.LoadRequest{DryRun: true})
		if errors.Is(err, client.ErrNotEmpty) && i == len(r.plan.loads[name])-1 && r.usedSinceResumption(ctx, name, l) {
			r.running[name] = true
			return nil
		}
		if err != nil {
			return err
		}
		if loaded.AlreadyLoaded {
			r.done[name] = i
			break
		}
	}
	return nil
}

// usedSinceResumption reports whether an earlier attempt has resumed a used cluster, and l was its last load. Programs and links
// use a cluster at once, and that must not keep a restoration from resuming the other clusters.
func (r *restoration) usedSinceResumption(ctx context.Context, name string, l load) bool {
	fed := r.realm.Destinations()
	if !slices.ContainsFunc(l.stores, func(store string) bool { return fed[store] }) && !r.otherIsSuspended(ctx, name) {
		return false
	}
	// With Replace, a cluster gives this error only for the load that it has completed.
	_, err := r.load(ctx, name, l, admin.LoadRequest{DryRun: true, Replace: true})
	return errors.Is(err, client.ErrNotEmpty)
}

// otherIsSuspended reports whether a restoration may be unfinished, because another cluster is suspended.
func (r *restoration) otherIsSuspended(ctx context.Context, name string) bool {
	status, err := r.client.Admin().Status(ctx)
	return err == nil && slices.ContainsFunc(status.Clusters, func(c client.ClusterStatus) bool { return c.Suspended && c.Name != name })
}

// loadAll loads all clusters, and then resumes them. It returns the clusters that it leaves as they
// are, because they were resumed after an earlier load.
func (r *restoration) loadAll(ctx context.Context) (kept []string, err error) {
	var empty, suspended []*realm.Cluster
	for i := range r.realm.Clusters {
		c := &r.realm.Clusters[i]
		if r.running[c.Name] {
			kept = append(kept, c.Name)
			continue
		}
		var last *admin.LoadedState
		for _, l := range r.plan.loads[c.Name][r.done[c.Name]:] {
			if last, err = r.load(ctx, c.Name, l, admin.LoadRequest{}); err != nil {
				return nil, &UnfinishedError{Cluster: c.Name, Err: err}
			}
		}
		switch {
		case last == nil: // it has no stores, or the backup lacks it
			empty = append(empty, c)
		case last.Resumed: // an operator may have suspended it again, and must resume it
			kept = append(kept, c.Name)
		default:
			suspended = append(suspended, c)
		}
	}
	if len(suspended) > 0 || len(kept) == 0 { // they go first, so an earlier attempt that has resumed all others has resumed them too
		suspended = append(empty, suspended...)
	}
	var resumed string
	for _, c := range suspended {
		name := c.Defined() // all its parts
		if slices.ContainsFunc(r.realm.Parts(name), func(part *realm.Cluster) bool { return slices.Contains(kept, part.Name) }) {
			name = r.realm.Request(c)
		}
		if name == resumed {
			continue
		}
		resumed = name
		if err := admin.New(r.client).ResumeCluster(ctx, name); err != nil {
			return nil, &UnfinishedError{Cluster: c.Name, Loaded: true, Err: err}
		}
	}
	return kept, nil
}

// load loads a cluster, or checks with DryRun whether that is possible. If this backup was loaded before,
// the cluster stays as it is; if it has been used since, the servers refuse the load.
func (r *restoration) load(ctx context.Context, cluster string, l load, request admin.LoadRequest) (*admin.LoadedState, error) {
	step, end := r.options.follow(cluster)
	defer end()
	request.Load, request.Progress = l.id(), step
	request.Open = func() (io.ReadCloser, error) { return l.open(ctx, r.dir) }
	loaded, err := admin.New(r.client).LoadCluster(ctx, r.realm.Request(r.realm.Cluster(cluster)), request)
	if err == nil && l.whole() && loaded.StateHash != l.from.StateHash {
		err = errorf(Different, "%s has state hash %s, %s lists %s", l.from.File.Name, loaded.StateHash, manifestName, l.from.StateHash)
	}
	return loaded, err
}
