//go:build unix

package cli

import (
	"os"
	"os/exec"
	"testing"
)

// A command gives up a write that blocks, and ends in order. The write may fail only afterwards, and must not kill the process.
func TestLateWriteToBrokenPipe(t *testing.T) {
	const child = "TEST_LATE_WRITE"
	if os.Getenv(child) != "" {
		_, stop := (&Program{Stdout: os.Stdout}).WhileRead(t.Context())
		stop()
		if _, err := os.Stdout.WriteString("late"); err == nil {
			t.Error("the pipe has a reader")
		}
		return
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLateWriteToBrokenPipe$")
	cmd.Stdout, cmd.Env = w, append(os.Environ(), child+"=1")
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
}
