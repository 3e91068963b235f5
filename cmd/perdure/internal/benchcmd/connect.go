package benchcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

// benchTarget describes a running cluster before the first load.
type benchTarget struct {
	realm  *realm.Realm
	before *client.Status
	rules  func(store, durable string) (client.Rules, error) // asks for those in force
}

// benchTargetOf asks a running cluster for its definition and status. It returns an error if a load
// would take messages of other clients, or if other clients would disturb the load.
func benchTargetOf(p *cli.Program, cmd *cobra.Command, o *benchOptions, points []benchPoint) (*benchTarget, error) {
	t := &benchTarget{}
	conn := &cli.Connection{Addresses: o.connect, Timeout: o.timeout, Proxy: o.proxy}
	err := conn.Call(cmd.Context(), "bench", func(ctx context.Context, c *client.Client) (err error) {
		if t.realm, err = cli.Definition(ctx, c, 0, "the realm"); err != nil {
			return err
		}
		t.before, err = c.Admin().Status(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	t.rules = func(store, durable string) (rules client.Rules, err error) {
		err = conn.Call(cmd.Context(), "bench", func(ctx context.Context, c *client.Client) error {
			info, err := c.Admin().Durable(ctx, store, durable)
			if err == nil {
				rules = info.Rules
			}
			return err
		})
		return rules, err
	}
	for _, pt := range points {
		durability := "" // any
		if cmd.Flags().Changed("durability") {
			durability = pt.durability
		}
		if err := t.refuse(pt, durability); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// endpoint returns an endpoint of the realm, or nil.
func (t *benchTarget) endpoint(name string) *realm.Endpoint {
	for i := range t.realm.Endpoints {
		if t.realm.Endpoints[i].Name == name {
			return &t.realm.Endpoints[i]
		}
	}
	return nil
}

// refuse returns an error if a load cannot run on the cluster.
func (t *benchTarget) refuse(pt benchPoint, durability string) error {
	wanted := pt.load.Endpoints()
	for _, name := range wanted {
		e := t.endpoint(name)
		if e == nil {
			var there []string
			for _, e := range t.realm.Endpoints {
				there = append(there, e.Name)
			}
			return cli.Failuref("NO_SUCH_ENDPOINT", "no endpoint %q in realm %s: the load publishes to %s; choose another with --endpoint: %s",
				name, t.realm.Name, strings.Join(wanted, ", "), strings.Join(there, ", "))
		}
		cluster, _ := t.realm.Store(e.Store)
		if is := cluster.Durability.String(); durability != "" && durability != is {
			return fmt.Errorf("--durability %s: cluster %s, which holds endpoint %s, is %s; omit --durability", durability, cluster.Name, name, is)
		}
		if err := t.refuseLoss(e.Store, pt.load.Scenario == "map"); err != nil {
			return err
		}
		for _, durable := range pt.load.Consumes() {
			if err := t.refuseDurable(e, durable); err != nil {
				return err
			}
		}
	}
	return nil
}

// refuseLoss returns an error if the load could replace pending messages of a store, or push them out of a
// durable with a limit. setsKeys says that the messages of the load have keys.
func (t *benchTarget) refuseLoss(store string, setsKeys bool) error {
	held := storeStatus(t.before, store)
	if held == nil {
		return unknownPending(store)
	}
	_, s := t.realm.Store(store)
	for _, d := range held.Durables {
		if d.Pending == 0 {
			continue
		}
		drops, err := t.dropsOldest(s, d)
		if err != nil {
			return err
		}
		if drops || setsKeys && keyed(d) {
			return fmt.Errorf("durable %s of store %s has %s pending, which the load could replace; "+
				"use an endpoint with a store of its own, or, if they are not needed, remove them: %s",
				d.Name, store, cli.CountOf(d.Pending, "message"), purge(store, d.Name))
		}
	}
	return nil
}

func keyed(d client.DurableStatus) bool { return d.Type == "map" || d.Type == "last-value" }

// dropsOldest reports whether a durable may have a limit at which it discards its oldest messages. A dynamic durable may
// have rules of its own.
func (t *benchTarget) dropsOldest(s *realm.Store, d client.DurableStatus) (bool, error) {
	if d.Dynamic && !keyed(d) {
		r, err := t.rules(s.Name, d.Name)
		if err != nil {
			return false, err
		}
		if (r.MessageLimit > 0 || r.ByteLimit > 0) && cmp.Or(r.Discard, client.DiscardOldest) == client.DiscardOldest {
			return true, nil
		}
	}
	drops := func(r realm.Rules) bool {
		return (r.MessageLimit > 0 || r.ByteLimit > 0) && !r.DiscardNewest && !r.DiscardRefuse
	}
	if static := s.Durable(d.Name); static != nil {
		return drops(static.Rules), nil
	}
	return !keyed(d) && slices.ContainsFunc(s.Templates, func(t realm.Template) bool { return drops(t.Rules) }), nil
}

func unknownPending(store string) error {
	return cli.Failuref("UNAVAILABLE", "the pending messages of store %s are unknown, because its cluster has no leader; try again when perdure status shows one", store)
}

// refuseDurable returns an error if the load must not consume a durable. An empty name means the
// default durable of the endpoint.
func (t *benchTarget) refuseDurable(e *realm.Endpoint, name string) error {
	if name = cmp.Or(name, e.DefaultDurable); name == "" {
		return cli.Failuref("NO_SUCH_DURABLE", "endpoint %s has no default_durable, which the load consumes; give it one, or use another --endpoint", e.Name)
	}
	held := storeStatus(t.before, e.Store)
	if held == nil {
		return unknownPending(e.Store)
	}
	i := slices.IndexFunc(held.Durables, func(d client.DurableStatus) bool { return d.Name == name })
	if i < 0 {
		return cli.Failuref("NO_SUCH_DURABLE", "no durable %s in store %s, which the load consumes; add it to the realm, or omit --durables", name, e.Store)
	}
	d := held.Durables[i]
	switch {
	case d.Pending > 0:
		return fmt.Errorf("durable %s of store %s has %s pending, which the load would consume; "+
			"use an endpoint with a durable of its own, or, if they are not needed, remove them: %s",
			name, e.Store, cli.CountOf(d.Pending, "message"), removal(e.Name, name))
	case d.Subscribers > 0:
		return fmt.Errorf("durable %s of store %s has %s, which would receive the messages of the load; "+
			"use an endpoint with a durable of its own", name, e.Store, cli.CountOf(d.Subscribers, "subscriber"))
	}
	return nil
}

// removal returns a command that removes all messages from a durable.
func removal(endpoint, durable string) string {
	return fmt.Sprintf("perdure sub %s --durable %s --ack --idle-timeout 1s >/dev/null", endpoint, durable)
}

// purge is like removal, and also works for last-value and map durables.
func purge(store, durable string) string {
	return fmt.Sprintf("perdure durable purge %s %s", cli.ShellQuote(store), cli.ShellQuote(durable))
}

// maxLeft limits the durables of a store whose pending messages are reported.
const maxLeft = 10

// leftBehind reports the durables that have more pending messages than before the loads.
func (t *benchTarget) leftBehind(now *client.Status, points []benchPoint) []string {
	var lines []string
	seen := map[string]bool{}
	for _, pt := range points {
		for _, name := range pt.load.Endpoints() {
			e := t.endpoint(name)
			is := storeStatus(now, e.Store)
			if seen[e.Store] || is == nil {
				continue
			}
			seen[e.Store] = true
			before := map[string]uint64{}
			if was := storeStatus(t.before, e.Store); was != nil {
				for _, d := range was.Durables {
					before[d.Name] = d.Pending
				}
			}
			more := 0
			for _, d := range is.Durables {
				if was := before[d.Name]; d.Pending > was {
					if more++; more > maxLeft {
						continue
					}
					text := fmt.Sprintf("durable %s of store %s has %s pending", d.Name, e.Store, cli.CountOf(d.Pending, "message"))
					if was > 0 {
						text += fmt.Sprintf(", %s of them from before", cli.Grouped(was))
					}
					remove := removal(name, d.Name)
					if keyed(d) { // its subscribers acknowledge nothing
						remove = purge(e.Store, d.Name)
					}
					lines = append(lines, text+"; to remove all: "+remove)
				}
			}
			if more > maxLeft {
				lines = append(lines, fmt.Sprintf("store %s has messages pending for %s", e.Store, cli.CountOf(more-maxLeft, "more durable")))
			}
		}
	}
	return lines
}

// tellLeft reports the messages that the loads have left in the cluster, also after a failure. If
// the cluster does not answer after a failure, the error of the load matters more.
func tellLeft(ctx context.Context, p *cli.Program, o *benchOptions, t *benchTarget, points []benchPoint, failed bool) {
	conn := &cli.Connection{Addresses: o.connect, Timeout: o.timeout, Proxy: o.proxy}
	err := conn.Call(context.WithoutCancel(ctx), "bench", func(ctx context.Context, c *client.Client) error {
		now, err := c.Admin().Status(ctx)
		if err != nil {
			return err
		}
		for _, line := range t.leftBehind(now, points) {
			fmt.Fprintf(p.Stderr, "perdure: %s\n", line)
		}
		return nil
	})
	switch {
	case err != nil && failed:
		fmt.Fprintf(p.Stderr, "perdure: the cluster does not answer, so the messages that the load left there are unknown: perdure status -o json shows them when it answers\n")
	case err != nil:
		fmt.Fprintf(p.Stderr, "perdure: the messages that stay in the cluster are unknown: %v\n", err)
	}
}

// storeStatus returns the status of a store, or nil if no server reports it.
func storeStatus(s *client.Status, name string) *client.StoreStatus {
	for _, c := range s.Clusters {
		for i := range c.Stores {
			if c.Stores[i].Name == name {
				return &c.Stores[i]
			}
		}
	}
	return nil
}
