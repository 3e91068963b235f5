package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/internal/wholefile"
)

// saveHere writes the state of one service into the file of --file, on this machine.
func saveHere(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *saveOptions) (files []SavedFile, err error) {
	dir, err := os.OpenRoot(filepath.Dir(o.output))
	if err != nil {
		return nil, fmt.Errorf("--file: %w", err)
	}
	defer dir.Close() // the file itself reports errors of writing
	f, err := wholefile.Create(dir, filepath.Base(o.output))
	if err != nil {
		return nil, fmt.Errorf("--file %s: %w", o.output, err)
	}
	defer func() {
		if e := f.Discard(); e != nil && err == nil { // does nothing after Commit
			err = e
		}
	}()
	meter := statecli.NewMeter(p, "saved")
	defer meter.End()
	request := admin.SaveRequest{
		Stores: o.stores, Online: o.online, Progress: meter.Of(""),
		Out: func() (io.Writer, error) { return f, f.Restart() },
	}
	if len(o.services) > 0 {
		request.Service = o.services[0]
	}
	saved, err := admin.New(c).SaveCluster(ctx, cluster, request)
	if err != nil {
		return nil, err
	}
	if uint64(f.Size()) != saved.Bytes {
		return nil, fmt.Errorf("received %d bytes, but the server sent %d", f.Size(), saved.Bytes)
	}
	if err := f.Commit(); err != nil {
		return nil, fmt.Errorf("--file %s: %w", o.output, err)
	}
	file, err := newSavedFile(saved)
	file.File = o.output
	return []SavedFile{file}, err
}

// agreeTries limits how often services are saved again because their files differ.
const agreeTries = 5

// saveThere asks services to write their states on their own servers. While the cluster is
// suspended, its state changes only when a publisher connects or a subscriber leaves. If that
// happens between two files, they differ, and saveThere writes all files again.
func saveThere(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *saveOptions) (files []SavedFile, err error) {
	for range agreeTries {
		if files, err = saveServices(ctx, p, c, cluster, o); err != nil || agreed(files) {
			return files, err
		}
	}
	return files, cli.Failuref("UNAVAILABLE", "the services of cluster %s saved different states, %d times, because publishers connect or subscribers leave; stop them, and save again", cluster, agreeTries)
}

// agreed reports whether all files have the same state.
func agreed(files []SavedFile) bool {
	return !slices.ContainsFunc(files, func(f SavedFile) bool { return f.StateHash != files[0].StateHash })
}

// saveServices asks services to write their files. The leader is first, because it knows when every
// delivery is settled. The others follow at the same log entry or a later one.
func saveServices(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *saveOptions) ([]SavedFile, error) {
	names, leader, applied, err := chosenServices(ctx, c, cluster, o.services)
	if err != nil {
		return nil, err
	}
	meter := statecli.NewMeter(p, "saved")
	defer meter.End()
	files, errs := make([]SavedFile, len(names)), make([]error, len(names))
	save := func(i int) {
		saved, err := admin.New(c).SaveCluster(ctx, cluster, admin.SaveRequest{Service: names[i], Stores: o.stores, Applied: applied, Progress: meter.Of(names[i])})
		if err == nil {
			files[i], err = newSavedFile(saved)
		}
		if err != nil {
			errs[i] = fmt.Errorf("service %s: %w", names[i], err)
		}
	}
	if leader >= 0 {
		if save(leader); errs[leader] != nil {
			return nil, errs[leader]
		}
		applied = max(applied, files[leader].Applied)
	}
	var wg sync.WaitGroup
	for i := range names {
		if i != leader {
			wg.Go(func() { save(i) })
		}
	}
	wg.Wait()
	done := []SavedFile{}
	for i, f := range files {
		if errs[i] == nil {
			done = append(done, f)
		}
	}
	return done, errors.Join(errs...)
}

// chosenServices returns the names of the chosen services, or of all services if none is chosen.
// leader is the index of the leader among them, or -1. applied is the last log entry that any
// service of the cluster has applied.
func chosenServices(ctx context.Context, c *client.Client, cluster string, chosen []string) (names []string, leader int, applied uint64, err error) {
	status, err := StatusOf(ctx, c, cluster)
	if err != nil {
		return nil, 0, 0, err
	}
	leader = -1
	for _, s := range status.Services {
		applied = max(applied, s.Applied)
		if len(chosen) > 0 && !slices.Contains(chosen, s.Name) {
			continue
		}
		if s.State == "leader" {
			leader = len(names)
		}
		names = append(names, s.Name)
	}
	for _, name := range chosen {
		if !slices.Contains(names, name) {
			return nil, 0, 0, cli.Failuref("INVALID_ARGUMENT", "cluster %s has no service %q", cluster, name)
		}
	}
	return names, leader, applied, nil
}
