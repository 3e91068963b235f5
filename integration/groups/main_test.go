//go:build integration && unix

package groups

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

// roleVariable makes the test binary a client. Its argument has the addresses of the servers.
const roleVariable = "GROUPS_TEST_ROLE"

func TestMain(m *testing.M) {
	role := os.Getenv(roleVariable)
	if role == "" {
		harness.Main(m)
		return
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // until the test ends
		os.Exit(0)
	}()
	ctx := context.Background()
	c, err := client.Connect(ctx, os.Args[1])
	if err == nil && role == "writer" {
		err = write(ctx, c)
	} else if err == nil {
		err = hold(ctx, c, role)
	}
	say("error", err)
	os.Exit(1)
}

// say sends a line from a client to the test.
func say(words ...any) {
	fmt.Fprintln(os.Stdout, words...)
}

func definition(profile string) string {
	return `realm: test
clusters:
  - name: main
    profile: ` + profile + `
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores:
      - name: jobs
        durables: [{name: standby, type: standard}, {name: member, type: shared, redelivery: group}]
endpoints: [{name: jobs, store: jobs}]
`
}

// line is a line that a client has printed.
type line struct {
	from *os.Process
	text string
}

// clients starts clients, which end with the test.
type clients struct {
	t       testing.TB
	servers *harness.Fleet
	lines   chan line
}

func (c *clients) start(role string) *os.Process {
	ctx := c.t.Context()
	cmd := exec.CommandContext(ctx, os.Args[0], c.servers.Connect())
	cmd.Env, cmd.Stderr = append(os.Environ(), roleVariable+"="+role), os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		_, err = cmd.StdinPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	var reader sync.WaitGroup
	c.t.Cleanup(reader.Wait)
	reader.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			select {
			case c.lines <- line{cmd.Process, lines.Text()}:
			case <-ctx.Done():
			}
		}
		_ = cmd.Wait() // it was killed
	})
	return cmd.Process
}

func (c *clients) next() line {
	c.t.Helper()
	select {
	case l := <-c.lines:
		return l
	case <-time.After(time.Minute):
		c.t.Fatal("the clients are silent")
		return line{}
	}
}

func (c *clients) signal(p *os.Process, s syscall.Signal) {
	if err := p.Signal(s); err != nil {
		c.t.Fatal(err)
	}
}
