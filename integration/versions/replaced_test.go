//go:build versions

package versions

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// laterVersion is what release 0.1.0 says of a directory that it must not use.
const laterVersion = "of a later version (upgrade this server again)"

// TestReplacedReplicas has two of three services return with new replicas, and then goes
// back to release 0.1.0. That version does not know new replicas: it would make
// empty ones under the first ids, which would be a majority, and the cluster would go on
// empty. So it must refuse these directories, and say why. This version must have every
// message again. A cluster without a replaced replica goes back as before.
func TestReplacedReplicas(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, *newProgram)
	f.Tolerate("may have forgotten", laterVersion, "service does not start")
	startAtLevel0(f)
	f.Apply(harness.Definition(harness.Cluster{Name: "lost", Durability: "async"}, harness.Cluster{Name: "whole", Durability: "sync"}))
	run(t, *newProgram, f, "pub", "lost", "one", "two", "three")
	run(t, *newProgram, f, "pub", "whole", "one", "two")
	for _, n := range f.Nodes[:2] {
		n.Stop()
		if err := os.RemoveAll(filepath.Join(n.Data, "async", "data")); err != nil {
			t.Fatal(err)
		}
		n.Start()
		n.Ready()
	}
	back := func(program string, end func(*harness.Node)) {
		t.Helper()
		for _, n := range f.Nodes {
			end(n)
			n.Program = program
		}
		for _, n := range f.Nodes {
			n.Start()
		}
	}
	back(programOf("0.1.0"), (*harness.Node).Kill)
	f.AwaitPending("whole", harness.Standard, 2)
	harness.Await(t, 30*time.Second, "all services of cluster lost to refuse", func(ctx context.Context) error {
		s, err := f.Status(ctx)
		if err != nil {
			return err
		}
		c, err := harness.ClusterIn(s, "lost")
		if err != nil {
			return err
		}
		for _, svc := range c.Services {
			if svc.State != "stopped" || !strings.Contains(svc.Detail, laterVersion) {
				return fmt.Errorf("service %s is %s: %s", svc.Name, svc.State, svc.Detail)
			}
		}
		return nil
	})
	back(*newProgram, (*harness.Node).Stop)
	for _, n := range f.Nodes {
		n.Ready()
	}
	f.AwaitPending("lost", harness.Standard, 3)

	// The log of durability sync also has the realm's replica. So a server does not start
	// with release 0.1.0 at all after a cluster in it has a new replica.
	s1, s3 := f.Nodes[0], f.Nodes[2]
	s3.Stop()
	s3.Wipe()
	s3.Start()
	f.AwaitState("whole", s3, "follower")
	s1.Stop()
	r := try(t, programOf("0.1.0"), f, append([]string{"server"}, s1.Args()...)...)
	if r.code != 1 || !strings.Contains(r.errors, laterVersion) {
		t.Errorf("release 0.1.0 starts: exit status %d\n%s%s", r.code, r.output, r.errors)
	}
	s1.Start()
	f.AwaitPending("whole", harness.Standard, 2)
	f.AwaitIdentical("whole")

	// A backup is the way back from here.
	dir := t.TempDir() + "/backup"
	run(t, *newProgram, f, "backup", "--all", dir)
	old := prepare(t, programOf("0.1.0"))
	old.StartAll()
	run(t, programOf("0.1.0"), old, "restore", dir)
	old.AwaitPending("lost", harness.Standard, 3)
	old.AwaitPending("whole", harness.Standard, 2)
}
