package realmcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

const (
	// statusTimeout limits how long to wait for the sizes of what a definition copies.
	statusTimeout = 3 * time.Second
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
}

// opens reports whether the plan removes the section security.
func (o *Impact) opens() bool {
	return slices.ContainsFunc(o.Plan.Changes, func(c client.Change) bool { return c.Path == "security" && c.Action == "delete" })
}

// refuses returns why the options do not allow a plan, or nil. Servers refuse it too.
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
// it cannot look that up, the impact has the reason.
func planImpact(ctx context.Context, c *client.Client, f *File) (*Impact, error) {
	plan, err := admin.New(c).PlanRealm(ctx, f.data, f.Name)
	if err != nil {
		return nil, err
	}
	o := &Impact{Plan: plan, holds: map[string]cli.HeldMessages{}}
	for _, change := range plan.Changes {
		if change.Destroys {
			o.holds[change.Path] = cli.HeldMessages(*cmp.Or(change.Holds, &client.Held{Unknown: "the server does not say"}))
		}
	}
	if !mayCopy(plan) {
		return o, nil
	}
	old, err := cli.Definition(ctx, c, plan.Revision, "the present definition")
	if err == nil {
		f, err = f.stored(ctx, c, plan.Revision)
	}
	if err != nil {
		return o, nil
	}
	patience := statusTimeout
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/2) // leave time for applying the definition
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	s, err := c.Admin().Status(ctx)
	why := ""
	if err != nil {
		why = "no status: " + cli.Describe(err).Message
	}
	o.copies = copiesOf(old, f.Parsed, s, why)
	return o, nil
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
			return &Impact{applied, seen.holds, seen.copies}, nil
		}
		err = cli.RefusedDeletion(f.Name, err)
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
