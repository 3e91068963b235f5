//go:build integration

package greedy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// clientVariable makes the test binary the greedy client of the servers at two addresses. The
// first one leads.
const clientVariable = "GREEDY_CLIENT"

// process is the greedy client in a process of its own. It has the lowest priority. In reality
// it has its own machine, but here it shares the processors with the servers. The time that it
// needs itself must not count as what it costs them.
type process struct {
	cmd           *exec.Cmd
	opened, ended atomic.Int64 // connections
	over          chan struct{}
}

// start starts the greedy client, which runs until ctx ends.
func start(ctx context.Context, leader, other string) (*process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &process{over: make(chan struct{})}
	p.cmd = exec.CommandContext(ctx, "nice", "-n", "19", program, "-connections", strconv.Itoa(*connections),
		"-actions", strconv.Itoa(*actions), "-only", strconv.Itoa(*only))
	p.cmd.Env = append(os.Environ(), clientVariable+"="+leader+","+other)
	p.cmd.Stderr = os.Stderr
	input, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	p.cmd.Cancel, p.cmd.WaitDelay = input.Close, 20*time.Second
	output, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.over)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			var opened, ended int64
			if _, err := fmt.Sscan(lines.Text(), &opened, &ended); err == nil {
				p.opened.Store(opened)
				p.ended.Store(ended)
			}
		}
	}()
	return p, nil
}

// wait waits for the end of the process, after the end of its context.
func (p *process) wait() error {
	<-p.over
	if err := p.cmd.Wait(); err != nil && !p.cmd.ProcessState.Success() {
		return fmt.Errorf("the greedy client: %w", err)
	}
	return nil
}

// beGreedy is the greedy client, until its input ends. It writes to output how many connections it has
// opened, and how many of them the server has ended.
func beGreedy(addresses string, output io.Writer) int {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // ends with the test, too
		cancel()
	}()
	if *only >= 0 {
		wastes = wastes[*only : *only+1]
	}
	leader, other, _ := strings.Cut(addresses, ",")
	g := &client{leader: leader, other: other, endpoint: "greedy"}
	ended := make(chan error, 1)
	go func() { ended <- g.run(ctx, min(*connections, 10_000), *actions) }()
	for {
		select {
		case err := <-ended:
			fmt.Fprintln(output, g.opened.Load(), g.ended.Load())
			if err != nil {
				fmt.Fprintln(os.Stderr, "failed:", err)
				return 1
			}
			return 0
		default:
			fmt.Fprintln(output, g.opened.Load(), g.ended.Load())
			harness.Pause(50 * time.Millisecond)
		}
	}
}
