package devcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/amqpcmd"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/realmcmd"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/realm"
)

const (
	defaultPortBase = 7400
	amqpPort        = 5672
	amqpAPIPort     = 15672
)

// serveAMQP gives the servers the door and its management API.
func (d *dev) serveAMQP(o devOptions) error {
	doors, err := amqpPorts(o)
	if err != nil {
		return err
	}
	if err := d.fleet.ServeAMQP(doors); err != nil {
		return err
	}
	ports, err := amqpAPIPorts(o, doors)
	if err != nil {
		return err
	}
	return d.fleet.ServeAMQPAPI(ports)
}

// amqpAPIPorts returns the argument of Fleet.ServeAMQPAPI. A taken port is no error, because most programs need only the door.
func amqpAPIPorts(o devOptions, doors []int) (ports []int, _ error) {
	for i, door := range doors {
		port := door + 1
		if o.portBase == defaultPortBase {
			port = amqpAPIPort + i
		}
		if checkPorts([]int{port}) != nil {
			free, err := fleet.FreePorts(1)
			if err != nil {
				return nil, err
			}
			port = free[0]
		}
		ports = append(ports, port)
	}
	return ports, nil
}

func (d *dev) importDefinitions(ctx context.Context) error {
	c, err := connect(ctx, d.dir, d.fleet.Connect())
	if err != nil {
		return err
	}
	defer cli.CloseClient(c)
	return amqpcmd.ImportFile(ctx, d.p, c, d.imports)
}

// amqpPorts returns the argument of Fleet.ServeAMQP. Only a dev on the default ports takes those of RabbitMQ, so several can run at once.
func amqpPorts(o devOptions) (ports []int, err error) {
	if o.portBase == 0 {
		return nil, nil
	}
	for i, own := range slices.Collect(slices.Chunk(fleet.FixedPorts(o.portBase, o.servers*o.sites), 3)) {
		if o.portBase == defaultPortBase {
			ports = append(ports, amqpPort+i)
		} else {
			ports = append(ports, own[2]+2)
		}
	}
	return ports, checkPorts(ports)
}

// withVirtualHost returns a definition with the virtual host / in its first cluster. It returns f itself if that has a virtual host.
func withVirtualHost(f *realmcmd.File) (*realmcmd.File, error) {
	if f == nil || len(f.Parsed.VirtualHosts) > 0 {
		return f, nil
	}
	if len(f.Parsed.Clusters) == 0 {
		return nil, fmt.Errorf("%s: --amqp needs a cluster for the virtual host; list one", f.Name)
	}
	cluster, text := f.Parsed.Clusters[0].Name, bytes.TrimRight(f.Document(), " \t\r\n")
	section := fmt.Sprintf(`"amqp": {"vhosts": [{"name": "/", "cluster": %q}]}`, cluster)
	var documents []string
	if inner, braced := bytes.CutSuffix(text, []byte("}")); braced { // it may be JSON
		documents = append(documents, fmt.Sprintf("%s,\n  %s\n}\n", bytes.TrimRight(inner, " \t\r\n"), section))
	}
	documents = append(documents, fmt.Sprintf("%s\namqp:\n  vhosts: [{name: /, cluster: %q}]\n", text, cluster))
	var problem error
	for _, document := range documents {
		extended, err := realmcmd.ParseFile(f.Name, []byte(document))
		if problem = err; err == nil && len(extended.Parsed.VirtualHosts) > 0 {
			return extended, nil
		}
	}
	const advice = "write one into the definition: amqp: {vhosts: [{name: /, cluster: NAME}]}"
	return nil, errors.Join(fmt.Errorf("%s: cannot add a virtual host; %s", f.Name, advice), problem)
}

// addVirtualHost adds the virtual host / to the present definition, unless that has one.
func addVirtualHost(ctx context.Context, c *client.Client) error {
	now, err := admin.New(c).GetRealm(ctx, 0)
	if err != nil {
		return err
	}
	present, err := realmcmd.ParseFile("the present definition", realm.Portable(now.Document))
	if err != nil {
		return err
	}
	next, err := withVirtualHost(present)
	if err != nil || next == present {
		return err
	}
	if _, err := c.Admin().ApplyRealm(ctx, next.Document(), "perdure dev --amqp", client.IfRevision(now.Revision)); err != nil {
		return fmt.Errorf("add a virtual host to the realm definition: %w", err)
	}
	return nil
}

// amqpLine returns the lines of the welcome that have the URLs of a server, or "".
func (d *dev) amqpLine(r *realm.Realm, s cli.DevServer) string {
	if s.AMQP == "" || len(r.VirtualHosts) == 0 {
		return ""
	}
	login, path, scheme := "amqp://guest:guest@", "", "http"
	if d.security != nil {
		login, scheme = "amqps://"+programUser+":PASSWORD@", "https"
	}
	if !slices.ContainsFunc(r.VirtualHosts, func(v realm.VirtualHost) bool { return v.Name == "/" }) {
		path = "/" + url.PathEscape(r.VirtualHosts[0].Name)
	}
	// For Java, a final slash names the empty virtual host.
	return fmt.Sprintf("AMQP clients connect to %s%s%s\nRabbitMQ's tools connect to %s://%s\n", login, s.AMQP, path, scheme, s.AMQPAPI)
}
