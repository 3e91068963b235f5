package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// watch keeps a recent status, and compares the replicas in it.
func (r *run) watch() {
	for sleep(r.ctx, r.stretch(500*time.Millisecond)) {
		_, _ = r.status(r.ctx) // in a storm no server may answer
	}
}

func (r *run) status(ctx context.Context) (*client.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, r.stretch(10*time.Second))
	defer cancel()
	s, err := r.admin.Status(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(s.Clusters, func(c client.ClusterStatus) bool {
		return c.Leader == "" || len(c.Voters()) == 0 || c.PartOf == "" && len(c.Stores) == 0
	}) {
		r.last.Store(s)
	}
	for _, part := range s.Clusters {
		at := map[uint64]client.ServiceStatus{}
		for _, svc := range part.Services {
			if !works(svc) || svc.Applied == 0 {
				continue
			}
			if other, ok := at[svc.Applied]; ok {
				r.count("replicas compared")
				if other.StateHash != svc.StateHash {
					r.violate(sameHash, "cluster %s has %+v and %+v", part.Name, other, svc)
				}
			}
			at[svc.Applied] = svc
		}
	}
	return s, nil
}

func works(svc client.ServiceStatus) bool { return svc.State == "leader" || svc.State == "follower" }

func votes(c admin.CoreServer) bool { return c.State == "leader" || c.State == "follower" }

// progressFromNow returns a check that passes when every role has made a step. With links, each pair of the
// workloads' links must also have forwarded a message.
func (r *run) progressFromNow(links bool) func(context.Context) error {
	actors, forwarded := r.cast.progressFromNow(), map[string]uint64{}
	idle := slices.DeleteFunc(slices.Clone(r.last.Load().Links), func(l client.LinkStatus) bool { return !links || l.Link == "tail" })
	for _, l := range idle {
		forwarded[l.From+" "+l.To] = l.Forwarded
	}
	return func(ctx context.Context) error {
		for _, l := range r.last.Load().Links {
			if i := slices.IndexFunc(idle, func(was client.LinkStatus) bool { return was.From == l.From && was.To == l.To }); i >= 0 {
				if idle[i] = l; l.Forwarded > forwarded[l.From+" "+l.To] {
					idle = slices.Delete(idle, i, i+1)
				}
			}
		}
		if len(idle) > 0 {
			return errors.Join(actors(ctx), fmt.Errorf("these links forward nothing: %+v", idle))
		}
		return actors(ctx)
	}
}

// recovers waits until the realm has healed, and every actor and link has made progress.
func (r *run) recovers() bool {
	began := time.Now()
	if !r.heals() {
		return false
	}
	if err := r.await(r.progressFromNow(true)); err != nil {
		r.violate(progress, "%v", err)
		r.noteStatus()
		return false
	}
	r.count("times that all workloads advanced")
	r.docket.recovered()
	r.decide(time.Now().Add(-longPause)) // a later occasion may be in a pause that is not over yet
	r.note("recovered after %v", time.Since(began).Round(time.Millisecond))
	return true
}

// heals finishes what the operator has begun, and waits until the realm is healthy.
func (r *run) heals() bool {
	if r.givesUp() && r.violated(heals, progress) {
		return false
	}
	err := r.await(r.healthy)
	if err != nil {
		r.violate(heals, "after %v: %v", r.patience, err)
		r.noteStatus()
	}
	return err == nil
}

func (r *run) healthy(ctx context.Context) error {
	s, err := r.status(ctx)
	if err != nil {
		return err
	}
	if err := r.resume(ctx, s); err != nil {
		return err
	}
	for _, part := range s.Clusters {
		if part.Leader == "" || part.Resizing || slices.ContainsFunc(part.Services, func(svc client.ServiceStatus) bool { return !works(svc) }) {
			return fmt.Errorf("cluster %s has the leader %q, the warnings %q and the services %+v", part.Name, part.Leader, part.Warnings, part.Services)
		}
	}
	if err := r.standsBy(ctx); err != nil {
		return err
	}
	for _, n := range r.fleet.Nodes {
		if err := n.Readyz(ctx); err != nil {
			return err
		}
	}
	core, err := r.admin.CoreServers(ctx)
	if err != nil {
		return err
	}
	if core.Changing || slices.ContainsFunc(core.Servers, func(c admin.CoreServer) bool { return !votes(c) }) {
		return fmt.Errorf("the core servers are %+v", *core)
	}
	if err := editRealm(ctx, r.admin, func(def *realm.Realm) error { return cmp.Or(r.follows(s, def), liftLimits(def)) }); err != nil {
		return err
	}
	if i := slices.IndexFunc(s.Links, func(l client.LinkStatus) bool { return l.State != "running" }); i >= 0 {
		return fmt.Errorf("a link is %+v", s.Links[i])
	}
	out, err := r.perdure(ctx, r.fleet.Connect(), "status", "--check")
	if onlyIntended.MatchString(out) {
		return nil
	}
	return err
}

// keptFull matches a finding about the limits that workloads reach on purpose. Their checks of progress and of the drain cover these stores.
const keptFull = `(store|durable work of store|link safe from) (steps|queues-tight|safe-\w+)( to safe-far)?: it refuses publishers `

// onlyIntended matches the output of status --check if it names nothing else.
var onlyIntended = regexp.MustCompile(`\(ATTENTION\)\n(  (` + parkedLetters + `|` + keptFull + `).*\n)+$`)

// resume resumes all clusters and links. It returns an error if any was suspended or paused.
func (r *run) resume(ctx context.Context, s *client.Status) (err error) {
	ctx, cancel := context.WithTimeout(ctx, r.stretch(15*time.Second))
	defer cancel()
	for _, c := range s.Clusters {
		if c.Suspended {
			err = errors.Join(err, fmt.Errorf("cluster %s is suspended", c.Name), r.admin.ResumeCluster(ctx, cmp.Or(c.PartOf, c.Name)))
		}
	}
	if i := slices.IndexFunc(s.Links, func(l client.LinkStatus) bool { return l.State == "paused" }); i >= 0 {
		_, failed := r.admin.ResumeLink(ctx, s.Links[i].Link)
		err = errors.Join(err, fmt.Errorf("link %s is paused", s.Links[i].Link), failed)
	}
	return err
}

// follows returns an error if a service with weight 0 leads, or if a cluster promises another durability than its
// definition. No cluster may be resizing.
func (r *run) follows(s *client.Status, def *realm.Realm) error {
	for _, part := range s.Clusters {
		c := def.Cluster(cmp.Or(part.PartOf, part.Name))
		if slices.ContainsFunc(c.Services, func(svc realm.Service) bool { return svc.NoLead && svc.Server == part.Leader }) {
			return fmt.Errorf("%s leads %s with weight 0", part.Leader, part.Name)
		}
		if part.PartOf == "" && part.Durability != c.Durability.String() {
			return fmt.Errorf("cluster %s has the durability %s, and is defined with %v", c.Name, part.Durability, c.Durability)
		}
	}
	r.hazards.volatile.Store(slices.ContainsFunc(def.Clusters[0].Services, inMemory))
	return nil
}

func (r *run) noteStatus() {
	out, err := r.perdure(r.ctx, r.fleet.Connect(), "status")
	r.note("perdure status:\n%s%v", out, err)
}

// perdure runs a command at the servers of connect.
func (r *run) perdure(ctx context.Context, connect string, args ...string) (output string, err error) {
	cmd := exec.CommandContext(ctx, r.command, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "PERDURE_") })
	cmd.Env = append(append(cmd.Env, "PERDURE_CONNECT="+connect, "PERDURE_CONTEXT=none", "XDG_CONFIG_HOME="+r.dir), r.security.environ()...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("perdure %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// drain stops the sources, and waits until the sinks have done all work.
func (r *run) drain() bool {
	r.note("the sources stop")
	quiet := 0
	err := r.await(func(ctx context.Context) error {
		if err := r.drained(ctx); err != nil {
			quiet = 0
			return err
		}
		if quiet++; quiet < 2 {
			return errors.New("the backlogs have only just drained")
		}
		return nil
	})
	if err != nil {
		r.violate(drains, "after %v: %v", r.patience, err)
		r.noteStatus()
	}
	return err == nil
}

func (r *run) drained(ctx context.Context) error {
	if err := r.cast.stopSources(); err != nil {
		return err
	}
	s, err := r.status(ctx)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(s.Links, func(l client.LinkStatus) bool { return l.FromServer == "" || l.Backlog > 0 }); i >= 0 {
		return fmt.Errorf("a link is %+v", s.Links[i])
	}
	for _, w := range r.workloads {
		for _, name := range w.drains {
			store, durable, _ := strings.Cut(name, "/")
			d, err := harness.DurableIn(s, store, durable)
			if err != nil {
				return err
			}
			if d.Pending > 0 {
				return fmt.Errorf("store %s has the durable %+v", store, d)
			}
		}
	}
	for _, c := range r.checks {
		if c.drained != nil {
			if err := c.drained(ctx, r.cast.auditor); err != nil {
				return err
			}
		}
	}
	return nil
}

// home returns the durability of the run's mode.
func (r *run) home() realm.Durability {
	return classes[slices.IndexFunc(classes, func(d realm.Durability) bool { return d.String() == r.mode })]
}
