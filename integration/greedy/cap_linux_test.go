//go:build integration

package greedy

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// memoryCap is the memory that the kernel gives to a server.
const memoryCap = 1 << 30

var noGroup = flag.Bool("rlimit", false, "cap the server with RLIMIT_DATA, also where a control group is possible")

// capped runs a program under a cap on its memory.
type capped struct {
	script string // takes the place of the program
	how    string
}

// newCap prepares the cap. Call it before harness.New, so that the server ends before its control group does.
func newCap(t testing.TB, program string) *capped {
	t.Helper()
	return newCapOf(t, program, memoryCap)
}

const byGroup = "a memory cgroup"

func newCapOf(t testing.TB, program string, bytes int) *capped {
	t.Helper()
	c := &capped{script: filepath.Join(t.TempDir(), "capped"), how: byGroup}
	group, err := newGroup(t, bytes)
	enter := fmt.Sprintf("echo $$ >'%s/cgroup.procs'", group)
	if err != nil {
		// A server reads only the limit of its group. With GOMEMLIMIT, it also reserves no address space for huge pages.
		c.how, enter = fmt.Sprintf("RLIMIT_DATA (%v)", err), fmt.Sprintf("ulimit -d %d; export GOMEMLIMIT=%d", bytes>>10, bytes/4*3)
	}
	text := fmt.Sprintf("#!/bin/sh\nset -e\n%s\necho $$ >\"$0.pid\"\nexec '%s' \"$@\"\n", enter, program)
	if err := os.WriteFile(c.script, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return c
}

// newGroup creates a control group below that of the test, whose limits therefore still hold. It changes no other group.
func newGroup(t testing.TB, bytes int) (string, error) {
	if *noGroup {
		return "", errors.New("-rlimit")
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	parent, limit, swap, swapped := "", "memory.max", "memory.swap.max", 0
	for line := range strings.Lines(string(own)) {
		if _, path, ok := strings.Cut(strings.TrimSpace(line), ":memory:"); ok {
			parent, limit, swap, swapped = "/sys/fs/cgroup/memory"+path, "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", bytes
			break
		} else if path, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			parent = "/sys/fs/cgroup" + path
		}
	}
	if _, err := os.Stat(parent + "/cgroup.procs"); err != nil {
		return "", err
	}
	group, err := os.MkdirTemp(parent, "perdure-guards-")
	if err != nil {
		return "", err
	}
	// Another process removes the group when its input ends. So it does that also if the test is killed.
	remover := exec.Command("sh", "-c", `read -r _; for _ in $(seq 60); do rmdir "$0" && exit; sleep 1; done; exit 1`, group)
	remover.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := remover.StdinPipe()
	if err == nil {
		err = remover.Start()
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(group))
	}
	t.Cleanup(func() {
		if err := errors.Join(input.Close(), remover.Wait()); err != nil {
			t.Errorf("remove %s: %v", group, err)
		}
	})
	if err := os.WriteFile(filepath.Join(group, limit), []byte(strconv.Itoa(bytes)), 0); err != nil {
		return "", err
	}
	_ = os.WriteFile(filepath.Join(group, swap), []byte(strconv.Itoa(swapped)), 0) // not every kernel counts swap
	return group, nil
}

// peak returns the most resident memory that the process has had, or 0 if it has ended.
func (c *capped) peak() (bytes int64) {
	pid, _ := os.ReadFile(c.script + ".pid")
	status, _ := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/status")
	if _, rest, ok := strings.Cut(string(status), "VmHWM:"); ok {
		_, _ = fmt.Sscan(rest, &bytes) // the kernel writes a number
	}
	return bytes << 10
}
