package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// Servers returns, after Verify, the servers that Restore needs with these options, in the order of their
// names. A server that has only read replicas or standbys is not among them: it can come later.
func (b *Backup) Servers(opts ...Option) ([]string, error) {
	if b.realm == nil {
		return nil, errors.New("backup: call Verify before Servers")
	}
	r, _, err := b.definition(newOptions(opts).servers)
	if err != nil {
		return nil, err
	}
	return servers(r, false), nil
}

// servers returns the servers that have services with a vote in a new realm; with readers, all servers of the definition.
func servers(r *realm.Realm, readers bool) (names []string) {
	for _, c := range r.Clusters {
		for _, s := range c.Services {
			if readers || !s.Reader && (len(c.Sites) == 0 || r.SiteOf(s.Server) == c.Sites[0]) {
				names = append(names, s.Server)
			}
		}
	}
	for _, site := range r.Sites {
		if readers {
			names = append(names, site.Servers...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// definition returns the definition of the backup, split into parts and as a document, with the services
// of some servers on others.
func (b *Backup) definition(to map[string]string) (*realm.Realm, []byte, error) {
	if len(to) == 0 {
		return b.realm, b.document, nil
	}
	all := servers(b.realm, true)
	for _, old := range slices.Sorted(maps.Keys(to)) {
		if !slices.Contains(all, old) {
			return nil, nil, errorf(NoServer, "the definition in the backup has no server %q to replace; it has %s", old, strings.Join(all, ", "))
		}
	}
	r, err := realm.Parse(b.Manifest.File.Name, b.document)
	if err != nil {
		return nil, nil, err
	}
	r, to = r.Clone(), exchanging(r, to)
	for _, site := range r.Sites {
		for _, list := range [][]string{site.Servers, site.Core} {
			for i, server := range list {
				list[i] = cmp.Or(to[server], server)
			}
		}
	}
	var moves []realm.Move
	for _, c := range r.Clusters {
		for i, s := range c.Services {
			if name, ok := to[s.Server]; ok {
				c.Services[i].Server = name
				moves = append(moves, realm.Move{Cluster: c.Name, Service: s.Name, From: s.Server, To: name})
			}
		}
	}
	document, err := realm.Marshal(r)
	if err != nil {
		return nil, nil, fmt.Errorf("the definition with the other servers: %w", err)
	}
	// The user's text has the comments. Editing it fails if it has an unusual form, or a name needs quotes.
	if text, err := realm.ReplaceServers("", b.document, moves, to); err == nil {
		if edited, _, err := realm.Read("", text); err == nil && len(realm.Diff(r, edited)) == 0 {
			document = text
		}
	}
	return r.Split(), document, nil
}

// exchanging completes a mapping of servers for a realm with sites. A server is in one site only. So if it
// gets the place of another one, that one gets its place.
func exchanging(r *realm.Realm, to map[string]string) map[string]string {
	all := maps.Clone(to)
	for _, old := range slices.Sorted(maps.Keys(to)) {
		if _, mapped := all[to[old]]; !mapped && r.SiteOf(old) != "" && r.SiteOf(to[old]) != "" {
			all[to[old]] = old
		}
	}
	return all
}

const (
	// serversTimeout is how long Restore waits for a server: one that was just started registers soon.
	serversTimeout = 5 * time.Second
	serversAgain   = 100 * time.Millisecond
)

// awaitServers returns an error that names the servers without which a cluster cannot begin. If the realm
// has its definition already, its clusters may have begun: then the servers need not run.
// It also refuses a realm that holds back the level of the backup, before a definition opens empty clusters to clients.
func (r *restoration) awaitServers(ctx context.Context, defined bool) error {
	needed := servers(r.realm, false)
	for end := time.Now().Add(serversTimeout); ; {
		status, err := r.client.Admin().Status(ctx)
		if err != nil {
			return err
		}
		if status.HeldLevel != 0 && r.level >= status.HeldLevel {
			return &client.Error{Reason: "INVALID_ARGUMENT", Message: fmt.Sprintf("nothing was changed: the backup needs level %d, and %s", r.level, status.LevelWaits)}
		}
		missing := slices.DeleteFunc(slices.Clone(needed), func(name string) bool {
			return slices.ContainsFunc(status.Servers, func(s client.ServerStatus) bool { return s.Name == name && (s.Up || defined) })
		})
		if len(missing) == 0 {
			return nil
		}
		if time.Now().After(end) {
			return r.missingServers(missing, needed, status)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(serversAgain): // poll, because a registration causes no event here
		}
	}
}

// missingServers returns the error of awaitServers. Its advice has all the flags that the command needs,
// with the names that the backup has.
func (r *restoration) missingServers(missing, needed []string, status *client.Status) error {
	var running, spare []string
	for _, s := range status.Servers {
		if s.Up {
			running = append(running, s.Name)
			if !slices.Contains(needed, s.Name) {
				spare = append(spare, s.Name)
			}
		}
	}
	var flags strings.Builder
	for _, old := range servers(r.Backup.realm, false) {
		to := cmp.Or(r.options.servers[old], old)
		switch i := slices.Index(missing, to); {
		case i >= len(spare):
			to = "NEW"
		case i >= 0:
			to = spare[i]
		}
		if to != old {
			fmt.Fprintf(&flags, " --map-server %s=%s", old, to)
		}
	}
	return errorf(NoServer, "nothing was changed: the backup needs servers that do not answer: %s; these answer: %s; start the missing ones, or give their services to others, as with perdure restore DIR%s",
		strings.Join(missing, ", "), strings.Join(running, ", "), flags.String())
}
