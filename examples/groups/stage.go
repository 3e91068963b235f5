package main

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

//go:embed realm.yaml
var definition []byte

// stage has the processes of the scenario, and records what they do. Its first error ends ctx, and the
// methods do nothing after that.
type stage struct {
	ctx       context.Context
	fail      context.CancelCauseFunc
	out       io.Writer
	servers   map[string]*node
	addresses string // of the servers, for clients
	c         *client.Client
	engines   map[string]*process
	events    chan func() // from the readers of engines and results; until runs them
	readers   sync.WaitGroup

	jobs      int               // that were published
	began     map[string]string // by job: the engine that began it last
	completed map[string]string // by job: the engine whose result is stored
}

// process is an engine.
type process struct {
	cmd  *exec.Cmd
	in   io.Writer
	owes bool // an answer
}

func groupOf(engine string) string { return strings.Split(engine, "-")[0] }

func (s *stage) check(err error) bool {
	if err != nil {
		s.fail(err)
	}
	return s.ctx.Err() == nil
}

func (s *stage) say(format string, args ...any) {
	if s.ctx.Err() == nil {
		fmt.Fprintf(s.out, format+"\n", args...)
	}
}

// open starts the servers, and follows the results.
func (s *stage) open(dir string) (err error) {
	if err := s.startServers(dir, "s1", "s2", "s3"); err != nil {
		return err
	}
	if s.c, err = client.Connect(s.ctx, s.addresses); err != nil {
		return err
	}
	if _, err := s.c.Admin().ApplyRealm(s.ctx, definition, "realm.yaml"); err != nil {
		return err
	}
	results, err := s.c.Subscribe(s.ctx, "results")
	if err != nil {
		return err
	}
	s.readers.Go(func() {
		for d, err := range results.All(s.ctx) { // without acknowledgements, so that verify finds them all
			if m, wrong := d.Message(); s.check(err) && s.check(wrong) {
				field, _ := m.Get("engine")
				s.post(func() { s.completed[string(m.Body)], _ = field.AsString() })
			}
		}
	})
	return nil
}

func (s *stage) close() {
	s.fail(nil) // that kills the engines and the servers
	s.readers.Wait()
	if s.c != nil {
		_ = s.c.Close(s.ctx) // everything is confirmed
	}
	for _, n := range s.servers {
		_ = n.cmd.Wait() // it was killed
	}
}

func (s *stage) post(event func()) {
	select {
	case s.events <- event:
	case <-s.ctx.Done():
	}
}

// until takes events until a condition holds.
func (s *stage) until(holds func() bool) {
	for s.ctx.Err() == nil && !holds() {
		select {
		case event := <-s.events:
			event()
		case <-s.ctx.Done():
		}
	}
}

// start starts engines, each when the one before has joined its group.
func (s *stage) start(names ...string) {
	for _, name := range names {
		self, err := os.Executable()
		s.check(err)
		p := &process{cmd: exec.CommandContext(s.ctx, self, name), owes: true}
		p.cmd.Env, p.cmd.Stderr = append(os.Environ(), engineVariable+"="+s.addresses), os.Stderr
		p.in, err = p.cmd.StdinPipe()
		s.check(err)
		out, err := p.cmd.StdoutPipe()
		if s.check(err); !s.check(p.cmd.Start()) {
			return
		}
		s.engines[name] = p
		s.readers.Go(func() {
			for lines := bufio.NewScanner(out); lines.Scan(); {
				line := lines.Text()
				s.post(func() { s.heard(name, p, line) })
			}
			err := p.cmd.Wait()
			s.post(func() {
				if s.engines[name] == p {
					s.fail(fmt.Errorf("engine %s ended: %v", name, err))
				}
			})
		})
		s.until(func() bool { return !p.owes })
	}
}

// heard takes a line of an engine.
func (s *stage) heard(name string, p *process, line string) {
	switch before := s.began[line]; {
	case line == "ok":
		p.owes = false
	case before != "" && groupOf(before) != groupOf(name):
		s.fail(fmt.Errorf("%s began %s, which belongs to the group of %s", name, line, before))
	default:
		s.began[line] = name
	}
}

// tell sends a line to engines.
func (s *stage) tell(line string, names ...string) {
	for _, name := range names {
		if p := s.engines[name]; s.ctx.Err() == nil {
			_, err := fmt.Fprintln(p.in, line)
			p.owes = s.check(err)
			s.until(func() bool { return !p.owes })
		}
	}
}

// kill is kill -9.
func (s *stage) kill(name string) {
	if s.ctx.Err() == nil {
		s.check(s.engines[name].cmd.Process.Kill())
		delete(s.engines, name)
	}
}

// killLeader kills the server that leads the cluster, and returns its name.
func (s *stage) killLeader() string {
	for {
		status, err := s.c.Admin().Status(s.ctx)
		if !s.check(err) {
			return ""
		}
		if leader := status.Clusters[0].Leader; s.servers[leader] != nil {
			s.check(s.servers[leader].cmd.Process.Kill())
			return leader
		}
	}
}

func (s *stage) publish(n int) {
	tx := s.c.Tx()
	for range n {
		s.jobs++
		tx.Publish("jobs", &message.Message{Body: fmt.Appendf(nil, "job-%03d", s.jobs)})
	}
	_, err := tx.Commit(s.ctx)
	s.check(err)
}
