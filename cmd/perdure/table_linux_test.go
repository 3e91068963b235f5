//go:build integration

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/tablecmd"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/flights"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

// tableRealm retains nothing, so tables depend on their logs and peers.
const tableRealm = `
realm: airports
clusters:
  - {name: main, services: [{name: m1, server: s1}], stores: [{name: flights}]}
endpoints:
  - {name: flights, store: flights, template: ftl.standard.template}
`

// tableProcess is a process of perdure table.
type tableProcess struct {
	t     *testing.T
	cmd   *exec.Cmd
	lines *bufio.Scanner
}

func startTable(t *testing.T, args ...string) *tableProcess {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // only a test that hangs reaches it
	t.Cleanup(cancel)
	p := &tableProcess{t: t, cmd: exec.CommandContext(ctx, "perdure", slices.Concat([]string{"table"}, args, []string{"-o", "json"})...)}
	p.cmd.Stderr, p.cmd.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.kill)
	p.lines = bufio.NewScanner(out)
	return p
}

func (p *tableProcess) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	_ = p.cmd.Wait()
}

func (p *tableProcess) read(v any) {
	if !p.lines.Scan() {
		p.t.Fatalf("%v has ended", p.cmd.Args)
	}
	if err := json.Unmarshal(p.lines.Bytes(), v); err != nil {
		p.t.Fatal(err)
	}
}

func (p *tableProcess) ready() (v tablecmd.ReadyView) {
	p.read(&v)
	return v
}

// tableFollower builds a table from the output of perdure table query.
type tableFollower struct {
	*tableProcess
	part      string // that the fields of its rows contain; "" if it has no matcher
	rows      map[string]string
	position  message.ID
	complete  bool
	snapshots int // that have begun and ended
}

// until reads events until the table is complete and done reports true.
func (f *tableFollower) until(done func() bool) {
	for !f.complete || !done() {
		var e tablecmd.EventView
		f.read(&e)
		if f.complete && e.ID != 0 {
			if e.ID <= f.position || f.part == "" && e.ID != f.position+1 {
				f.t.Fatalf("change %v follows %v", e.ID, f.position)
			}
			f.position = e.ID
		}
		switch e.Event {
		case client.SnapshotBegin:
			f.rows, f.position, f.complete = map[string]string{}, *e.Position, false
		case client.SnapshotEnd:
			f.complete = true
			f.snapshots++
		case client.RowSet:
			f.rows[e.Key] = string(e.Fields)
		case client.RowDeleted:
			delete(f.rows, e.Key)
		}
	}
}

// tableScenario has a realm, two table servers, a front end and its clients.
type tableScenario struct {
	*testing.T
	key, connect, dir string
	addresses         []string // of both servers and the front end
	publisher         *client.Publisher
	followers         []*tableFollower
	lines             [][]byte // the flights, each with its line number
	sent              int
}

//lint:ignore house the table servers are processes, and connect through sockets
func newTableScenario(t *testing.T, key string) *tableScenario {
	cluster := perduretest.Start(t, perduretest.Realm(tableRealm))
	s := &tableScenario{T: t, key: key, connect: cluster.Addresses(), dir: t.TempDir()}
	ports, err := fleet.FreePorts(1)
	s.check(err)
	for _, port := range ports {
		s.addresses = append(s.addresses, fmt.Sprint("127.0.0.1:", port))
	}
	lines, err := flights.Lines()
	s.check(err)
	for i, line := range lines {
		s.lines = append(s.lines, fmt.Appendf(nil, `{"line":"%d",%s`, i+1, line[1:]))
	}
	s.publisher, err = cluster.Connect(t).Publisher(t.Context(), "flights")
	s.check(err)
	return s
}

func (s *tableScenario) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// serve starts table server 0 or 1, which must recover from a source.
func (s *tableScenario) serve(i int, source string) *tableProcess {
	p := startTable(s.T, "serve", "flights", "--key", s.key, "--connect", s.connect, "--timeout", "1m", "--silence", "1m",
		"--listen", s.addresses[i], "--peers", s.addresses[1-i], "--log-dir", filepath.Join(s.dir, fmt.Sprint(i)))
	if got := p.ready().Table.Source; !strings.HasPrefix(got, source) {
		s.Fatalf("server %d recovered from %s, want %s", i, got, source)
	}
	return p
}

func (s *tableScenario) front(silence string) *tableProcess {
	p := startTable(s.T, "front", "--listen", s.addresses[2], "--back", s.addresses[0]+","+s.addresses[1], "--silence", silence)
	p.ready()
	return p
}

func (s *tableScenario) follow(parts ...string) {
	for _, part := range parts {
		p := startTable(s.T, "query", s.addresses[2], "{"+part+"}", "--timeout", "1m", "--silence", "1m")
		s.followers = append(s.followers, &tableFollower{tableProcess: p, part: part})
	}
	s.awaitSnapshots(1)
}

func (s *tableScenario) awaitSnapshots(n int) {
	for _, f := range s.followers {
		f.until(func() bool { return f.snapshots >= n })
	}
}

// during calls do while the next n flights arrive.
func (s *tableScenario) during(n int, do func()) {
	lines, begun, done := s.lines[s.sent:s.sent+n], make(chan struct{}), make(chan error, 1)
	s.sent += n
	go func() {
		var err error
		for i, line := range lines {
			if i == n/4 {
				close(begun)
			}
			var m *message.Message
			if err == nil {
				m, err = message.FromJSON(line)
			}
			if err == nil {
				if s.publisher.PublishAsync(s.Context(), m); i%10 == 9 {
					err = s.publisher.Flush(s.Context())
				}
			}
		}
		done <- err
	}()
	<-begun
	do()
	s.check(<-done)
}

// compare compares the table of each client with the flights that were sent.
func (s *tableScenario) compare() {
	for _, f := range s.followers {
		want, last := map[string]string{}, message.ID(0)
		for i, line := range s.lines[:s.sent] {
			var fields map[string]any
			s.check(json.Unmarshal(line, &fields))
			if key := fields[s.key].(string); bytes.Contains(line, []byte(f.part)) {
				want[key], last = string(line), message.ID(i+1)
			} else if want[key] != "" {
				delete(want, key)
				last = message.ID(i + 1)
			}
		}
		f.until(func() bool { return f.position >= last })
		if len(want) == 0 || !maps.Equal(f.rows, want) {
			s.Errorf("the %d rows of the query {%s} differ from the %d of the file", len(f.rows), f.part, len(want))
		}
	}
}

// Both table servers and the front end are killed in turn while the flights arrive. With the key line,
// each flight is a row, so no later flight can hide a lost one.
func TestTableProcessesAreKilled(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for _, key := range []string{"origin", "line"} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			s := newTableScenario(t, key)
			a, b, front := s.serve(0, "store"), s.serve(1, "peer"), s.front("1m")
			s.follow("", "", `"destination":"ORD"`)
			s.during(3000, a.kill)
			s.awaitSnapshots(2)
			s.during(3000, func() { s.serve(0, "log") })
			s.during(3000, b.kill)
			s.awaitSnapshots(3)
			s.check(os.RemoveAll(filepath.Join(s.dir, "1")))
			s.during(3000, func() { s.serve(1, "peer") })
			s.during(3000, front.kill)
			s.addresses[0], s.addresses[1] = s.addresses[1], s.addresses[0] // the clients get the copy of the copy
			s.during(3000, func() { s.front("1m") })
			s.during(flights.Count-s.sent, func() { s.awaitSnapshots(4) })
			s.compare()
		})
	}
}

func TestTableServerIsSilent(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	s := newTableScenario(t, "line")
	a := s.serve(0, "store")
	s.front("500ms")
	s.follow("")
	s.serve(1, "peer")
	s.during(100, func() { s.check(a.cmd.Process.Signal(syscall.SIGSTOP)) })
	s.awaitSnapshots(2)
	s.compare()
}

// Only clients with an accepted certificate get rows, and the rows cannot control their terminal.
func TestTableTLS(t *testing.T) {
	t.Parallel()
	s := newTableScenario(t, "")
	for _, command := range []string{"own init --clients ada,bob", "own issue t --host 127.0.0.1", "other init --clients ada"} {
		words := strings.Fields(command)
		if code, _, errs := output(t, "", slices.Concat([]string{"tls"}, words[1:], []string{"--dir", filepath.Join(s.dir, words[0])})...); code != 0 {
			t.Fatal(errs)
		}
	}
	ca := "--table-tls-ca=" + filepath.Join(s.dir, "own/ca.crt")
	as := func(name string, args ...string) []string {
		name = filepath.Join(s.dir, name)
		return append(args, ca, "--table-tls-cert", name+".crt", "--table-tls-key", name+".key", "--silence", "1m")
	}
	serve := as("own/t/server", "serve", "flights", "--connect", s.connect, "--listen", "127.0.0.1:0", "--allow", "t")
	first := startTable(t, serve...).ready()
	_, err := s.publisher.Publish(t.Context(), &message.Message{Key: hostile, Body: []byte(hostile)})
	s.check(err)
	second := startTable(t, append(serve, "--peers", first.Address)...).ready()
	if second.Table.Source != "peer "+first.Address {
		t.Errorf("source %s", second.Table.Source)
	}
	front := startTable(t, as("own/t/server", "front", "--back", second.Address, "--listen", "127.0.0.1:0", "--allow", "ada")...).ready().Address
	query := []string{"table", "query", "--once", "--timeout", "1ms"}
	if code, out, errs := output(t, "", append(query, as("own/ada/client", front)...)...); code != 0 || strings.Count(out, hostileShown) != 2 {
		t.Errorf("status %d: %q %s", code, out, errs)
	}
	for _, args := range [][]string{{front}, {front, ca}, as("own/bob/client", front), as("other/ada/client", front), as("own/ada/client", second.Address)} {
		code, out, errs := output(t, "", append(query, args...)...)
		if t.Log(errs); code != 1 || out != "" {
			t.Errorf("%v: status %d: %s", args, code, out)
		}
	}
}
