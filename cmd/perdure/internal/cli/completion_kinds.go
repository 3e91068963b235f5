package cli

import (
	"context"
	"os"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/contexts"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// kinds finds the names of each kind. Earlier arguments narrow them: after a cluster, STORE has
// only the stores of that cluster.
var kinds = map[string]func(*scope) []string{
	"REALM":   inRealm(func(_ *scope, r *realm.Realm) []string { return []string{r.Name} }),
	"CLUSTER": inRealm(func(_ *scope, r *realm.Realm) []string { return ClusterNames(r) }),
	"ENDPOINT": inRealm(func(_ *scope, r *realm.Realm) []string {
		return storename.Outer(namesOf(r.Endpoints, func(e realm.Endpoint) string { return e.Name }))
	}),
	"LINK": inRealm(func(_ *scope, r *realm.Realm) []string {
		return namesOf(r.Links, func(l realm.Link) string { return l.Name })
	}),
	"SITE": inRealm(func(_ *scope, r *realm.Realm) []string {
		return namesOf(r.Sites, func(l realm.Location) string { return l.Name })
	}),
	"SERVICE":      inRealm(services),
	"SERVICE-LIST": inRealm(services),
	"STORE":        inRealm(stores),
	"TEMPLATE":     inRealm(templates),
	"ROLE":         inRealm(roles),
	"SERVER":       ofServers(func(s client.ServerStatus) string { return s.Name }),
	"SERVER-LIST":  ofServers(func(s client.ServerStatus) string { return s.Name }),
	"REGION":       ofServers(func(s client.ServerStatus) string { return s.Region }),
	"DURABLE":      live(durables),
	"GROUP":        ofRosters((*client.Admin).Groups),
	"LOCK":         ofRosters((*client.Admin).Locks),
	"USER":         ofUsers(false),
	// Only users with a password can change it.
	"PASSWORD-USER": ofUsers(true),

	"CONTEXT":       contextNames,
	"ANY-CONTEXT":   func(s *scope) []string { return append(contextNames(s), contexts.None) },
	"DEV-SERVER":    devServers,
	"DEV-TARGET":    func(s *scope) []string { return append(devServers(s), "leader") },
	"SAVED-STORE":   saved(func(st statefile.StoreSummary) []string { return []string{st.Name} }),
	"SAVED-DURABLE": saved(savedDurables),
}

func namesOf[T any](list []T, name func(T) string) []string {
	names := make([]string, len(list))
	for i, v := range list {
		names[i] = name(v)
	}
	return names
}

// live asks the servers of the command.
func live(find func(context.Context, *client.Client, *scope) ([]string, error)) func(*scope) []string {
	return func(s *scope) []string {
		return s.p.CompleteFrom(s.cmd, func(ctx context.Context, c *client.Client) ([]string, error) { return find(ctx, c, s) })
	}
}

func inRealm(of func(*scope, *realm.Realm) []string) func(*scope) []string {
	return live(func(ctx context.Context, c *client.Client, s *scope) ([]string, error) {
		return RealmNames(ctx, c, func(r *realm.Realm) []string { return of(s, r) })
	})
}

// clusters returns the cluster of the command line, or all.
func (s *scope) clusters(r *realm.Realm) []realm.Cluster {
	name := s.given("CLUSTER")
	return slices.DeleteFunc(slices.Clone(r.Clusters), func(c realm.Cluster) bool { return name != "" && c.Name != name })
}

func services(s *scope, r *realm.Realm) (names []string) {
	for _, c := range s.clusters(r) {
		names = append(names, namesOf(c.Services, func(v realm.Service) string { return v.Name })...)
	}
	return names
}

func stores(s *scope, r *realm.Realm) (names []string) {
	for _, c := range s.clusters(r) {
		names = append(names, namesOf(c.Stores, func(v realm.Store) string { return v.Name })...)
	}
	return storename.Outer(names)
}

func templates(s *scope, r *realm.Realm) (names []string) {
	for _, c := range s.clusters(r) {
		for _, store := range c.Stores {
			if name := s.given("STORE"); name == "" || name == store.Name {
				names = append(names, namesOf(store.Templates, func(t realm.Template) string { return t.Name })...)
			}
		}
	}
	return names
}

func roles(_ *scope, r *realm.Realm) []string {
	if r.Security == nil {
		return nil
	}
	return namesOf(r.Security.Roles, func(r realm.Role) string { return r.Name })
}

// ofServers asks one server, which knows the others. Status would wait for those that hang.
func ofServers(name func(client.ServerStatus) string) func(*scope) []string {
	return live(func(ctx context.Context, c *client.Client, s *scope) ([]string, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		addresses := contexts.Addresses(s.flag("connect"))
		answers := make(chan *client.Status, len(addresses))
		for _, address := range addresses {
			go func() {
				status, _ := c.Admin().StatusAt(ctx, address) // nil after an error
				answers <- status
			}()
		}
		var names []string
		for range addresses {
			if status := <-answers; status != nil && len(names) == 0 && len(status.Servers) > 0 {
				names = namesOf(status.Servers, name)
				cancel()
			}
		}
		return names, nil
	})
}

// durables returns the durables of the store or endpoint of the command line, or of all stores.
func durables(ctx context.Context, c *client.Client, s *scope) (names []string, err error) {
	list := []string{s.given("STORE")}
	if list[0] == "" {
		list, err = RealmNames(ctx, c, func(r *realm.Realm) []string {
			endpoint := s.given("ENDPOINT")
			if endpoint == "" {
				return stores(s, r)
			}
			if i := slices.IndexFunc(r.Endpoints, func(e realm.Endpoint) bool { return e.Name == endpoint }); i >= 0 {
				return []string{r.Endpoints[i].Store}
			}
			return nil
		})
	}
	for _, store := range list {
		for d, err := range c.Admin().Durables(ctx, store, s.prefix) {
			if err != nil {
				break // other stores may be in a cluster that answers
			}
			if names = append(names, d.Name); len(names) == mostCompleted {
				return names, nil
			}
		}
	}
	return names, err
}

func ofRosters(list func(*client.Admin, context.Context, string) ([]client.Roster, error)) func(*scope) []string {
	return live(func(ctx context.Context, c *client.Client, s *scope) ([]string, error) {
		rosters, err := list(c.Admin(), ctx, s.given("ENDPOINT"))
		return namesOf(rosters, func(r client.Roster) string { return r.Name }), err
	})
}

func ofUsers(onlyWithPassword bool) func(*scope) []string {
	return live(func(ctx context.Context, c *client.Client, _ *scope) ([]string, error) {
		all, err := admin.New(c).Users(ctx)
		if err != nil {
			return nil, err
		}
		users := slices.DeleteFunc(all.Users, func(u admin.User) bool { return onlyWithPassword && !u.Password })
		return namesOf(users, func(u admin.User) string { return u.Name }), nil
	})
}

func contextNames(s *scope) []string {
	file, err := s.p.Contexts()
	if err != nil {
		return nil
	}
	return file.Names()
}

func devServers(s *scope) []string {
	dir, err := s.p.DevDirectory(s.flag("data"))
	if err != nil {
		return nil
	}
	state, _ := ReadDevState(dir) // nil after an error
	if state == nil {
		return nil
	}
	names := namesOf(state.Servers, func(s DevServer) string { return s.Name })
	for _, server := range state.Servers {
		if server.Site != "" && !slices.Contains(names, server.Site) {
			names = append(names, server.Site)
		}
	}
	return names
}

// saved looks into the manifest of the state file of the command line.
func saved(of func(statefile.StoreSummary) []string) func(*scope) []string {
	return func(s *scope) (names []string) {
		// Opening a pipe would block the shell.
		if info, err := os.Stat(s.argument("FILE")); err != nil || !info.Mode().IsRegular() {
			return nil
		}
		f, err := os.Open(s.argument("FILE"))
		if err != nil {
			return nil
		}
		defer f.Close() // it was only read
		r, err := statefile.NewReader(f)
		if err != nil {
			return nil
		}
		for _, store := range r.Manifest().Stores {
			if name := s.flag("store"); name == "" || name == store.Name {
				names = append(names, of(store)...)
			}
		}
		return names
	}
}

func savedDurables(store statefile.StoreSummary) []string {
	return namesOf(store.Durables, func(d statefile.DurableSummary) string { return d.Name })
}
