//go:build integration

package main

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
)

// trigger is a writer that calls do once when it has seen text.
type trigger struct {
	text string
	do   func()

	mu   sync.Mutex
	seen strings.Builder
	once sync.Once
}

func (w *trigger) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Write(b)
	if strings.Contains(w.seen.String(), w.text) {
		w.once.Do(w.do)
	}
	return len(b), nil
}

func (w *trigger) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen.String()
}

// TestServerStopsGracefully stops a server as soon as it is ready.
func TestServerStopsGracefully(t *testing.T) {
	ports, err := fleet.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	p := &cli.Program{}
	f, err := p.NewFleet(t.TempDir(), ports)
	if err != nil {
		t.Fatal(err)
	}
	n := f.Nodes[0]
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &trigger{text: "server s1 is ready: clients " + n.Client, do: cancel}
	var log strings.Builder
	code := run(ctx, []string{"server", "--name", n.Name, "--data", n.Data, "--core", n.Name + "=" + n.Peer, "--log-format", "json",
		"--listen-client", n.Client, "--listen-peer", n.Peer, "--listen-ops", n.Ops}, strings.NewReader(""), out, &log, nil)
	if code != cli.ExitOK || !strings.HasSuffix(out.String(), "operators http://"+n.Ops+"\n") {
		t.Errorf("ended with %d, said %q, logged %s", code, out, log.String())
	}
	if !strings.Contains(log.String(), `"msg":"stopping"`) {
		t.Errorf("no JSON that it stops in the log: %s", log.String())
	}
}

// An interrupted demo leaves no files behind.
func TestDemoInterrupted(t *testing.T) {
	testtier.Long(t)
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	errs := &trigger{text: "publishing", do: cancel}
	code := run(ctx, []string{"demo"}, strings.NewReader(""), io.Discard, errs, nil)
	if code != cli.ExitFailed || !strings.Contains(errs.String(), "perdure: interrupted (INTERRUPTED)") {
		t.Errorf("ended with %d: %s", code, errs)
	}
	if left, _ := filepath.Glob(filepath.Join(tmp, "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// If a server cannot start, the error of the command that waits for it has the last line of the
// server's log.
func TestServerTellsWhyItEnded(t *testing.T) {
	p := &cli.Program{}
	dir := t.TempDir()
	f, err := p.NewFleet(dir, []int{1, 2, 3})
	if err != nil {
		t.Fatal(err)
	}
	n := f.Nodes[0]
	ended := make(chan string, 1)
	n.Died = func(_ *fleet.Node, how string) { ended <- how }
	n.Data = filepath.Join(dir, "missing", "data")
	if err := f.Start(n); err != nil {
		t.Fatal(err)
	}
	if how := <-ended; how != "ended: exit status 1" {
		t.Errorf("it %s", how)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = n.Ready(ctx)
	if err == nil || !strings.Contains(err.Error(), "cannot create") {
		t.Errorf("ready says %v, without the last line of its log", err)
	}
}
