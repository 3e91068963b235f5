package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// archive is a durable that no subscriber uses. So its store keeps all messages for the audit.
const archive = "{name: archive, type: standard}"

// definition returns the first definition of the realm. Its clusters are main and second. They have the same services.
// A run without faults has only main.
func (r *run) definition() []byte {
	clusters, stores := []string{"main"}, []store{{name: "witness", keys: "durables: [" + archive + "]"}}
	var links []string
	if r.hasSecond() {
		clusters, stores, links = append(clusters, "second"), append(stores, tailStores...), []string{tailLink}
	}
	for _, w := range r.workloads {
		stores, links = append(stores, w.stores...), append(links, w.links...)
	}
	stores = slices.DeleteFunc(stores, func(s store) bool { return s.virtual })
	top, services := "", "    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]\n"
	if r.sites != "" {
		top, services, stores = definedSites, fmt.Sprintf(servicesInSites, r.sites), append(stores, consumedStore)
	}
	var b strings.Builder
	b.WriteString("realm: chaos\n" + top + "clusters:\n")
	for _, name := range clusters {
		fmt.Fprintf(&b, "  - name: %s\n    durability: %s\n    suspend_grace: 1s\n", name, r.mode)
		if t := realm.DefaultTuning(realm.DefaultProfile); r.slow > 1 {
			fmt.Fprintf(&b, "    tick: %v\n    heartbeat: %v\n    election_timeout: %v\n", r.stretch(t.Tick), r.stretch(t.Heartbeat), r.stretch(t.ElectionTimeout))
		}
		b.WriteString(services + "    stores:\n")
		for _, s := range stores {
			if s.second == (name == "second") {
				fmt.Fprintf(&b, "      - {name: %s, %s}\n", s.name, s.keys)
			}
		}
	}
	b.WriteString("endpoints:\n")
	for _, s := range stores {
		more := ""
		if s.reach != "" {
			more = ", durables: " + s.reach
		}
		if s.subjects != "" {
			more += ", subjects: " + s.subjects
		}
		fmt.Fprintf(&b, "  - {name: %s, store: %[1]s, templates: [%s]%s}\n", s.name, cmp.Or(s.template, "ftl.pubsub.template"), more)
	}
	if links != nil {
		fmt.Fprintf(&b, "links: [%s]\n", strings.Join(links, ", "))
	}
	if r.hasDoors() {
		more := ""
		if r.seed%2 == 1 && slices.ContainsFunc(r.workloads, func(w workload) bool { return w.name == compressed.name }) {
			more = ", compression: s2"
		}
		b.WriteString("amqp: {vhosts: [{name: /, cluster: main" + more + "}]}\n")
	}
	section := r.security.section()
	for _, w := range r.workloads {
		if grant := map[string]string{namedUser: namedGrant, rotatedUser: rotatedGrant}[w.name]; grant != "" {
			section = strings.Replace(section, "  users:\n", "  users:\n    - {name: "+w.name+", allow: ["+grant+"]}\n", 1)
		}
	}
	return []byte(b.String() + section)
}

func (r *run) hasDoors() bool { return slices.Contains(storesOf(r.workloads), virtualStore) }

// hasSecond reports whether the realm has a second cluster. Its link needs level 1.
func (r *run) hasSecond() bool { return len(r.broken) == 0 && !r.held }

// newest reads the newest definition.
func newest(ctx context.Context, admin *admin.Client) (def *realm.Realm, revision uint64, err error) {
	got, err := admin.GetRealm(ctx, 0)
	if err != nil {
		return nil, 0, err
	}
	def, err = realm.Parse("chaos.yaml", got.Document)
	return def, got.Revision, err
}

// cluster returns the cluster main of the newest definition.
func (r *run) cluster(ctx context.Context) (*realm.Cluster, error) {
	def, _, err := newest(ctx, r.admin)
	if err != nil {
		return nil, err
	}
	return &def.Clusters[0], nil
}

// errUnchanged ends an edit without a new revision, and without an error.
var errUnchanged = errors.New("unchanged")

// editRealm changes the newest definition.
func editRealm(ctx context.Context, admin *admin.Client, change func(*realm.Realm) error) error {
	def, revision, err := newest(ctx, admin)
	if err != nil {
		return err
	}
	if err := change(def); err != nil {
		return except(err, errUnchanged)
	}
	followStores(def)
	document, err := realm.Marshal(def)
	if err != nil {
		return err
	}
	_, err = admin.ApplyRealm(ctx, document, "chaos.yaml", client.IfRevision(revision), client.AllowDelete())
	return err
}

// edit changes the cluster main. The second cluster gets the same services, so two servers stay unused.
func (r *run) edit(ctx context.Context, change func(*realm.Cluster) error) error {
	return editRealm(ctx, r.admin, func(def *realm.Realm) error {
		err := change(&def.Clusters[0])
		def.Clusters[len(def.Clusters)-1].Services = slices.Clone(def.Clusters[0].Services)
		return err
	})
}

// place gives the cluster voting services on these servers, and no others.
func place(c *realm.Cluster, servers ...*harness.Node) {
	before := c.Services
	c.Services = nil
	for _, n := range servers {
		c.Services = append(c.Services, serviceOn(n, before))
	}
}

// serviceOn returns the voting service for a server: the one that it has, or one with a new name.
func serviceOn(n *harness.Node, services []realm.Service) realm.Service {
	name := "m" + n.Name[1:]
	if i := slices.IndexFunc(services, func(s realm.Service) bool { return s.Server == n.Name }); i >= 0 {
		name = services[i].Name
	} else {
		for slices.ContainsFunc(services, func(s realm.Service) bool { return s.Name == name }) {
			name += "x" // server replace has moved that service
		}
	}
	return realm.Service{Name: name, Server: n.Name, Weight: 10}
}

// arrange is edit for a fault that happens alone. It waits until the change is complete.
func (u *turn) arrange(change func(*realm.Cluster) error) error {
	if err := u.await(func(ctx context.Context) error { return u.edit(ctx, change) }); err != nil {
		return err
	}
	if !u.heals() {
		return errors.New("the realm does not heal")
	}
	return nil
}

// arrangeOn moves the clusters to these servers.
func (u *turn) arrangeOn(servers ...*harness.Node) error {
	return u.arrange(func(c *realm.Cluster) error { place(c, servers...); return nil })
}

// partOf returns the part of a cluster that has a store.
func (r *run) partOf(store string) client.ClusterStatus {
	for _, part := range r.last.Load().Clusters {
		if slices.ContainsFunc(part.Stores, func(s client.StoreStatus) bool { return s.Name == store }) {
			return part
		}
	}
	return client.ClusterStatus{}
}

// request returns the name by which a command means only this part.
func request(part client.ClusterStatus, parts []client.ClusterStatus) string {
	return (&client.Status{Clusters: parts}).Request(&part)
}

// leadFrom makes a server the leader of a part.
func (u *turn) leadFrom(n *harness.Node, part client.ClusterStatus) error {
	i := slices.IndexFunc(part.Services, func(s client.ServiceStatus) bool { return s.Server == n.Name })
	if i < 0 {
		return fmt.Errorf("cluster %q has no service on %s", part.Name, n.Name)
	}
	return u.await(func(ctx context.Context) error {
		_, err := u.admin.LeadCluster(ctx, request(part, u.last.Load().Clusters), part.Services[i].Name)
		return err
	})
}

func names(servers []*harness.Node) (list []string) {
	for _, n := range servers {
		list = append(list, n.Name)
	}
	return list
}
