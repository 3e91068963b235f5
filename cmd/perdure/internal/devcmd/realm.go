package devcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/realmcmd"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/realm"
)

// DefaultRealm returns the realm definition that perdure dev gives to new servers.
func DefaultRealm(nodes []*fleet.Node) string {
	var servers []string
	for _, n := range nodes {
		servers = append(servers, n.Name)
	}
	return firstrealm.Default("dev", servers)
}

// defaultRealm is DefaultRealm, with the sites if there are any.
func (d *dev) defaultRealm() string {
	document := DefaultRealm(d.fleet.Nodes)
	if d.fleet.Core == 0 {
		return document
	}
	servers := map[string][]string{}
	for _, n := range d.fleet.Nodes {
		servers[d.siteOf(n)] = append(servers[d.siteOf(n)], n.Name)
	}
	const cluster = "clusters:\n  - name: main\n"
	return strings.Replace(document, cluster, fmt.Sprintf("sites:\n  - {name: east, servers: [%s]}\n  - {name: west, servers: [%s]}\n%s    sites: [east, west]\n    standby: %s\n",
		strings.Join(servers["east"], ", "), strings.Join(servers["west"], ", "), cluster, d.standby), 1)
}

// startAll starts the servers. New ones set themselves up with the default realm, unless the user has given a definition.
// dev applies that one at each start, and reports its problems by the lines of its file.
func (d *dev) startAll(ctx context.Context, given *realmcmd.File) error {
	if given != nil || slices.ContainsFunc(d.fleet.Nodes, hasFiles) {
		return d.fleet.StartAll(ctx)
	}
	document, access := d.defaultRealm(), []string{"--setup-open"}
	if d.security != nil {
		document += rights
		access = []string{"--setup-user", adminUser, "--setup-password-file", d.security.passwordFile(adminUser)}
	}
	file, usual := filepath.Join(d.dir, firstrealm.OfDev), d.fleet.More
	if err := os.WriteFile(file, []byte(document), 0o600); err != nil {
		return err
	}
	defer func() {
		d.fleet.More = usual
		_ = os.Remove(file) // no later start reads it
	}()
	d.fleet.More = slices.Concat(usual, []string{"--setup-realm", file}, access)
	return d.fleet.StartAll(ctx)
}

func hasFiles(n *fleet.Node) bool {
	_, err := os.Stat(n.Data)
	return err == nil
}

// establish applies the definition given, or the default one if the servers have none. It returns
// the realm that the servers then have.
func (d *dev) establish(ctx context.Context, given *realmcmd.File) (*realm.Realm, error) {
	c, err := connect(ctx, d.dir, d.fleet.Connect())
	if err != nil {
		return nil, err
	}
	defer cli.CloseClient(c)
	document := d.defaultRealm()
	if d.security != nil {
		document += rights
		if err := d.security.addUsers(ctx, c); err != nil {
			return nil, err
		}
	}
	if given == nil {
		if err := applyDefault(ctx, c, document); err != nil {
			return nil, fmt.Errorf("apply the default realm: %w", err)
		}
		if d.security != nil {
			if err := addRights(ctx, c); err != nil {
				return nil, err
			}
		}
		if d.amqp {
			if err := addVirtualHost(ctx, c); err != nil {
				return nil, err
			}
		}
		return cli.Definition(ctx, c, 0, "the present definition")
	}
	done, err := realmcmd.Apply(ctx, c, given, realmcmd.ApplyOptions{AllowDelete: d.allowDelete, NoWait: d.someLost})
	var deletes *cli.WouldDelete
	if errors.As(err, &deletes) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("apply %s: %w", given.Name, err)
	}
	for _, w := range done.Plan.Warnings {
		fmt.Fprintln(d.p.Stderr, cli.ProblemLine(given.Name, w))
	}
	return given.Parsed, nil
}

// applyDefault applies a definition unless the servers have one from an earlier dev. It asks first,
// because that realm may be read-only, locked or suspended.
func applyDefault(ctx context.Context, c *client.Client, document string) error {
	if r, err := admin.New(c).GetRealm(ctx, 0); err == nil && r.Revision > 0 {
		return nil
	}
	_, err := c.Admin().ApplyRealm(ctx, []byte(document), firstrealm.OfDev, client.IfRevision(0))
	if errors.Is(err, client.ErrRevisionConflict) {
		return nil
	}
	return err
}

// hints returns commands to paste. They fit the realm, and use only clusters that are ready.
// connect is empty if commands find the servers without it.
func hints(r *realm.Realm, list []clusterHealth, connect, dir string, s *security) string {
	ready := func(cluster string) bool {
		return slices.ContainsFunc(list, func(h clusterHealth) bool { return h.name == cluster && h.ready() })
	}
	if connect != "" {
		connect = " --connect " + connect
	}
	var b strings.Builder
	virtual := r.VirtualStores()
	at := slices.IndexFunc(r.Endpoints, func(e realm.Endpoint) bool {
		c, _ := r.Store(e.Store)
		return c != nil && ready(c.Name) && virtual[e.Store] == nil
	})
	if len(r.Endpoints) == 0 {
		b.WriteString("The realm has no endpoint, so clients cannot publish or subscribe yet; apply one with\nperdure realm apply FILE. ")
	}
	b.WriteString("In another terminal:\n\n" + s.hints())
	if at >= 0 {
		e := &r.Endpoints[at]
		name := cli.ShellQuote(e.Name)
		if durable, ok := anyDurable(r, e); ok {
			fmt.Fprintf(&b, "  perdure sub %s%s%s\n", name, durable, connect)
		}
		fmt.Fprintf(&b, "  perdure pub %s hi%s\n", name, connect)
	}
	fmt.Fprintf(&b, "  perdure status%s\n", connect)
	if len(r.Sites) > 0 {
		fmt.Fprintf(&b, "  perdure site ls%s\n", connect)
	}
	for _, c := range r.Clusters {
		if !ready(c.Name) {
			continue
		}
		which := ""
		if len(r.Clusters) > 1 {
			which = " --cluster " + cli.ShellQuote(c.Name)
		}
		fmt.Fprintf(&b, "  perdure dev kill leader%s --data %s\n", which, cli.ShellQuote(dir))
		break
	}
	return b.String() + s.afterword()
}

// anyDurable returns the flag with which sub gets a durable from an endpoint. The flag is "" if the
// endpoint has a default durable. ok is false if there is no durable to subscribe to.
func anyDurable(r *realm.Realm, e *realm.Endpoint) (flag string, ok bool) {
	if e.DefaultDurable != "" {
		return "", true
	}
	if len(e.Templates) > 0 {
		return " --durable d", true
	}
	for i := range r.Clusters {
		if s := r.Clusters[i].Store(e.Store); s != nil && len(s.Durables) > 0 {
			return " --durable " + cli.ShellQuote(s.Durables[0].Name), true
		}
	}
	return "", false
}
