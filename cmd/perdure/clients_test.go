//go:build integration && unix

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/devcmd"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// startServers starts n servers and applies the default realm. files limits how many files each can
// open; 0 means the limit of this process.
func startServers(t *testing.T, n, files int, more ...string) (*fleet.Fleet, *client.Client) {
	t.Helper()
	ports, err := fleet.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	binary := self
	if files > 0 {
		program := filepath.Join(dir, "perdure")
		binary = filepath.Join(dir, "limited")
		script := fmt.Sprintf("#!/bin/sh\nulimit -n %d\nexec '%s' \"$@\"\n", files, program)
		if err := errors.Join(os.Symlink(self, program), os.WriteFile(binary, []byte(script), 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	f := fleet.New(binary, os.Environ(), dir, ports)
	f.More = more
	t.Cleanup(f.Kill)
	if err := f.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	c, err := client.Connect(t.Context(), f.Connect())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cli.CloseClient(c) })
	if _, err := c.Admin().ApplyRealm(t.Context(), []byte(devcmd.DefaultRealm(f.Nodes)), "the default realm"); err != nil {
		t.Fatal(err)
	}
	return f, c
}

// One client can have more subscriptions than a connection has streams, and still make other calls.
func TestThousandsOfSubscriptions(t *testing.T) {
	testtier.Long(t)
	_, c := startServers(t, 1, 0)
	const many, workers = 4200, 20
	errs := make(chan error, workers)
	for range workers {
		go func() {
			for range many / workers {
				if _, err := c.Subscribe(t.Context(), "default", client.Durable("d"), client.Shared(), client.Prefetch(1)); err != nil {
					errs <- err
					return
				}
			}
			errs <- nil
		}()
	}
	for range workers {
		if err := <-errs; err != nil {
			t.Fatal(err)
		}
	}
	p, err := c.Publisher(t.Context(), "default")
	if err != nil {
		t.Fatal(err)
	}
	if r, err := p.Publish(t.Context(), &message.Message{Body: []byte("x")}); err != nil || !r.Interested {
		t.Errorf("publish beside %d subscriptions: %+v, %v", many, r, err)
	}
	if _, err := c.Admin().Status(t.Context()); err != nil {
		t.Errorf("status beside %d subscriptions: %v", many, err)
	}
}

// hello is the start of an HTTP/2 connection, with empty settings.
const hello = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// If more clients connect than a server can open files, the server refuses some of them. It still
// writes its log, and serves the clients that it has.
func TestMoreClientsThanFiles(t *testing.T) {
	testtier.Long(t)
	f, c := startServers(t, 1, 200)
	n := f.Nodes[0]
	ended := make(chan string, 1)
	n.Died = func(_ *fleet.Node, how string) { ended <- how }
	p, err := c.Publisher(t.Context(), "default")
	if err != nil {
		t.Fatal(err)
	}
	s, err := c.Subscribe(t.Context(), "default", client.Durable("d"))
	if err != nil {
		t.Fatal(err)
	}
	const many, most = 400, 100
	refused := make(chan bool, many)
	for range many {
		conn, err := net.Dial("tcp", n.Client)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		go func() {
			_, _ = io.WriteString(conn, hello) // fails if the server has refused the connection
			_, err := conn.Read(make([]byte, 1))
			refused <- err != nil
		}()
	}
	taken := 0
	for range many {
		if !<-refused {
			taken++
		}
	}
	if taken == 0 || taken > most {
		t.Errorf("%d connections were taken, want at most %d", taken, most)
	}
	// These messages fill several segments of the log, which are new files.
	body := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	for i := range 80 {
		if _, err := p.Publish(t.Context(), &message.Message{Body: body}); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
		d, err := s.Receive(t.Context())
		if err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
		if err := d.Ack(); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case how := <-ended:
		t.Errorf("the server %s: %s", how, fleet.LastLine(n.Log))
	default:
	}
	log, err := os.ReadFile(n.Log)
	if err != nil {
		t.Fatal(err)
	}
	if told := strings.Count(string(log), "too many connections"); told != 1 {
		t.Errorf("the log speaks %d times of too many connections:\n%s", told, log)
	}
}

// No line of the JSON log repeats a key, because programs that read it keep only one of the values.
func TestLogHasEachKeyOnce(t *testing.T) {
	f, _ := startServers(t, 3, 0, "--log-format", "json", "--log-level", "debug")
	if err := f.Nodes[2].Kill(); err != nil { // the others log that
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), cli.StopTimeout)
	defer cancel()
	f.Stop(ctx)
	for _, n := range f.Nodes {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			t.Fatal(err)
		}
		lines := 0
		for line := range strings.Lines(string(log)) {
			if !strings.HasPrefix(line, "{") {
				continue // the line that says that the server is ready
			}
			lines++
			if key, err := repeatedKey(line); err != nil || key != "" {
				t.Errorf("key %q comes twice, %v: %s", key, err, line)
			}
		}
		if lines == 0 {
			t.Errorf("server %s has logged nothing:\n%s", n.Name, log)
		}
	}
}

// repeatedKey returns a key that occurs twice in a JSON object, or "".
func repeatedKey(object string) (string, error) {
	d := json.NewDecoder(strings.NewReader(object))
	if _, err := d.Token(); err != nil {
		return "", err
	}
	seen := map[any]bool{}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return "", err
		}
		if seen[key] {
			return fmt.Sprint(key), nil
		}
		seen[key] = true
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return "", err
		}
	}
	return "", nil
}
