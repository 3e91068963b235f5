package realmcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

const (
	// leaderTimeout limits how long to wait for leaders to report their messages. It is longer
	// than an election.
	leaderTimeout = 3 * time.Second
	// applyTries limits how often Apply starts again because another definition was applied
	// meanwhile.
	applyTries = 5
)

// AllowDeleteFlag declares --allow-delete. Without that flag no message is deleted.
func AllowDeleteFlag(cmd *cobra.Command, allow *bool) {
	cmd.Flags().BoolVar(allow, "allow-delete", false, "also delete messages, by a removal or by a tighter rule")
}

// applyFlags declares --no-wait, --allow-delete and --allow-open.
func applyFlags(cmd *cobra.Command) *ApplyOptions {
	how := &ApplyOptions{}
	cmd.Flags().BoolVar(&how.NoWait, "no-wait", false, "return when the definition is stored")
	AllowDeleteFlag(cmd, &how.AllowDelete)
	cmd.Flags().BoolVar(&how.AllowOpen, "allow-open", false, "also remove the section security, so that everyone may do everything")
	return how
}

// Impact is a plan, with the messages that each of its deletions deletes, and the data that its
// services and moves copy.
type Impact struct {
	Plan   *client.Plan
	holds  map[string]cli.HeldMessages // by the path of the change
	copies map[string]copiedData       // likewise
	// guarded means that the server looks itself for messages, right before it applies the
	// definition.
	guarded bool
}

// deletes reports whether the plan deletes something that can hold messages.
func (o *Impact) deletes() bool {
	return slices.ContainsFunc(o.Plan.Changes, func(c client.Change) bool { return c.Destroys })
}

// opens reports whether the plan removes the section security.
func (o *Impact) opens() bool {
	return slices.ContainsFunc(o.Plan.Changes, func(c client.Change) bool { return c.Path == "security" && c.Action == "delete" })
}

// refuses returns why the options do not allow a plan, or nil. Servers refuse it too, unless they
// run an earlier version.
func (a ApplyOptions) refuses(seen *Impact, file string) error {
	if seen.opens() && !a.AllowOpen {
		return cli.Failuref("WOULD_OPEN", "%s lacks the section security and would let everyone who can connect do everything, so nothing was applied; add the section, or give --allow-open", file)
	}
	if a.AllowDelete {
		return nil
	}
	return seen.refusal(file)
}

// refusal returns a *cli.WouldDelete if the plan deletes messages or may delete some, and nil
// otherwise.
func (o *Impact) refusal(file string) error {
	e := &cli.WouldDelete{File: file}
	for _, c := range o.Plan.Changes {
		if h, deletes := o.holds[c.Path]; deletes && h.Any() {
			e.Deletes = append(e.Deletes, cli.Deletion{Path: c.Path, HeldMessages: h})
		}
		if c.Detail == realm.WithPassword {
			e.Passwords++
		}
	}
	if len(e.Deletes) == 0 {
		return nil
	}
	return e
}

// planImpact plans a definition, and looks up what each deletion deletes and each service copies. If
// it cannot look that up, the impact has the reason. It waits for leaders only because of deletions.
func planImpact(ctx context.Context, c *client.Client, f *File) (*Impact, error) {
	plan, err := c.Admin().PlanRealm(ctx, f.data, f.Name)
	if err != nil {
		return nil, ofEarlierServer(err)
	}
	o := &Impact{Plan: plan, holds: map[string]cli.HeldMessages{}}
	o.guarded = o.reported()
	if !mayCopy(plan) && (o.guarded || !o.deletes()) {
		return o, nil
	}
	old, err := cli.Definition(ctx, c, plan.Revision, "the present definition")
	if err == nil {
		f, err = f.stored(ctx, c, plan.Revision)
	}
	if err != nil {
		o.unknown("the present definition cannot be read: " + cli.Describe(err).Message)
		return o, nil
	}
	patience := leaderTimeout
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/2) // leave time for applying the definition
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		s, err := c.Admin().Status(ctx)
		if err == nil {
			o.copies = copiesOf(old, f.Parsed, s, "")
		}
		if err == nil && (o.guarded || o.read(old, s)) || !cli.Sleep(ctx, cli.ReadyPoll) {
			if o.copies == nil { // there never was a status
				why := "no status: " + cli.Describe(err).Message
				o.unknown(why)
				o.copies = copiesOf(old, f.Parsed, nil, why)
			}
			return o, nil
		}
	}
}

// reported takes over what the server says about the messages of all deletions. It returns false if the
// server does not know it: it runs an earlier version, or asked a leader that does.
func (o *Impact) reported() bool {
	for _, c := range o.Plan.Changes {
		if c.Destroys && (c.Holds == nil || c.Holds.Outdated) {
			return false
		}
	}
	for _, c := range o.Plan.Changes {
		if c.Destroys {
			o.holds[c.Path] = cli.HeldMessages(*c.Holds)
		}
	}
	return true
}

// unknown records for every deletion why its messages are not known.
func (o *Impact) unknown(why string) {
	if o.guarded {
		return // the server has reported them
	}
	for _, c := range o.Plan.Changes {
		if c.Destroys {
			o.holds[c.Path] = cli.HeldMessages{Unknown: why}
		}
	}
}

// read looks up the messages of all deletions in a status. old is the present definition. read
// reports whether all are known.
func (o *Impact) read(old *realm.Realm, s *client.Status) bool {
	found := holdings(old, s)
	all := true
	for _, c := range o.Plan.Changes {
		if !c.Destroys {
			continue
		}
		h, known := found[c.Path]
		if !known {
			h.Unknown = "the servers do not list it"
		}
		o.holds[c.Path] = h
		all = all && h.Unknown == ""
	}
	return all
}

// holdings returns the messages in every cluster, store and durable of a definition, by path.
func holdings(old *realm.Realm, s *client.Status) map[string]cli.HeldMessages {
	found := map[string]cli.HeldMessages{}
	for i := range old.Clusters {
		c := &old.Clusters[i]
		path := fmt.Sprintf("clusters[%s]", c.Name)
		status, why := ledStatus(s, c.Name)
		sum := cli.HeldMessages{Unknown: why}
		for j := range c.Stores {
			h := storeHoldings(found, path, &c.Stores[j], status, why)
			sum.Messages, sum.Bytes, sum.Pending = sum.Messages+h.Messages, sum.Bytes+h.Bytes, sum.Pending+h.Pending
			sum.Unknown = cmp.Or(sum.Unknown, h.Unknown)
		}
		found[path] = sum
	}
	return found
}

// storeHoldings enters a store and its durables in found. why is the reason if the cluster's leader
// has not reported them.
func storeHoldings(found map[string]cli.HeldMessages, path string, store *realm.Store, c *client.ClusterStatus, why string) cli.HeldMessages {
	path += fmt.Sprintf(".stores[%s]", store.Name)
	h := cli.HeldMessages{Unknown: why}
	pending, dynamic := map[string]uint64{}, map[string]bool{}
	if why == "" {
		i := slices.IndexFunc(c.Stores, func(s client.StoreStatus) bool { return s.Name == store.Name })
		if i < 0 {
			// The leader may not have received the store's definition yet.
			h.Unknown = "the leader, " + c.Leader + ", does not list it"
		} else {
			h.Messages, h.Bytes = c.Stores[i].Messages, c.Stores[i].Bytes
			for _, d := range c.Stores[i].Durables {
				h.Pending += d.Pending
				pending[d.Name], dynamic[d.Name] = d.Pending, d.Dynamic
				if d.Dynamic || store.Durable(d.Name) == nil {
					h.Dynamic = append(h.Dynamic, client.HeldDurable{Name: d.Name, Pending: d.Pending})
				}
			}
		}
	}
	found[path] = h
	for _, d := range store.Durables {
		one := cli.HeldMessages{Pending: pending[d.Name], Unknown: h.Unknown}
		if _, listed := pending[d.Name]; !listed && one.Unknown == "" {
			one.Unknown = "the leader, " + c.Leader + ", does not list it"
		}
		if dynamic[d.Name] {
			one = cli.HeldMessages{Stays: true}
		}
		found[fmt.Sprintf("%s.durables[%s]", path, d.Name)] = one
	}
	return h
}

// ledStatus returns the status of a cluster if its leader has reported the stores. Otherwise it
// returns the reason. A follower's report does not count, because a follower may be behind.
func ledStatus(s *client.Status, name string) (*client.ClusterStatus, string) {
	for i := range s.Clusters {
		c := &s.Clusters[i]
		if c.Name != name {
			continue
		}
		leads := func(v client.ServiceStatus) bool {
			return v.Server == c.Leader && v.State == "leader" && v.StateHash != ""
		}
		switch {
		case c.Leader == "":
			return nil, "cluster " + name + " has no leader"
		case !slices.ContainsFunc(c.Services, leads):
			return nil, "the leader of cluster " + name + ", " + c.Leader + ", does not answer"
		}
		return c, ""
	}
	return nil, "the servers do not list cluster " + name
}

// ApplyOptions say how to apply a definition.
type ApplyOptions struct {
	AllowDelete bool    // also delete stored messages
	AllowOpen   bool    // also remove the section security
	NoWait      bool    // do not wait until the clusters have adopted the definition
	revision    *uint64 // apply only if this is the newest revision; nil: whatever it is
	edit        []client.ApplyOption
}

// Apply applies a definition. It refuses to delete messages without AllowDelete, and to open the realm
// without AllowOpen. It applies the definition only to the revision that it has examined: if another
// definition is applied meanwhile, it examines the new one.
func Apply(ctx context.Context, c *client.Client, f *File, a ApplyOptions) (*Impact, error) {
	for try := 1; ; try++ {
		seen, err := planImpact(ctx, c, f)
		if err != nil {
			return nil, err
		}
		if err := a.refuses(seen, f.Name); err != nil {
			return nil, err
		}
		applied, err := c.Admin().ApplyRealm(ctx, f.data, f.Name, a.client(seen)...)
		if err == nil {
			return &Impact{applied, seen.holds, seen.copies, seen.guarded}, nil
		}
		err = cli.RefusedDeletion(f.Name, ofEarlierServer(err))
		overtaken := errors.Is(err, client.ErrRevisionConflict) || errors.Is(err, client.ErrOutcomeUnknown)
		if !overtaken || a.revision != nil || a.AllowDelete || try == applyTries || !cli.Sleep(ctx, cli.ReadyPoll) {
			return nil, err
		}
	}
}

func (a ApplyOptions) client(seen *Impact) []client.ApplyOption {
	list := slices.Clone(a.edit)
	if a.AllowDelete {
		list = append(list, client.AllowDelete())
	}
	switch {
	case a.revision != nil:
		list = append(list, client.IfRevision(*a.revision))
	case !a.AllowDelete:
		list = append(list, client.IfRevision(seen.Plan.Revision))
	}
	if a.AllowOpen {
		list = append(list, client.AllowOpen())
	}
	if a.NoWait {
		list = append(list, client.NoWait())
	}
	return list
}

// ofEarlierServer explains why a server refuses a definition that this program has found valid: the
// server runs an earlier version, which does not know a key or a short form.
func ofEarlierServer(err error) error {
	var e *client.Error
	if !errors.As(err, &e) {
		return err
	}
	for i := range e.Problems {
		const earlier = "the server that answered runs an earlier version, which does not know this "
		switch p := &e.Problems[i]; {
		case strings.HasSuffix(p.Path, "].endpoint"), strings.HasPrefix(p.Message, "there are none"), strings.Contains(p.Message, " where a list is needed"),
			strings.HasPrefix(p.Message, "is a YAML mapping"):
			p.Message = earlier + "short form; write the long form, or upgrade all servers first"
		case strings.HasPrefix(p.Message, "unknown key"):
			p.Message = earlier + "key; upgrade all servers first"
		}
	}
	return err
}
