package loglimit

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// An error that repeats thousands of times is written a few times, and one line says how
// often it was left out. Other lines are not affected.
func TestRepeatedError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(New(slog.NewTextHandler(&out, nil)))
		for n := range 3000 {
			log.With("cluster", "c1").Error("no disk", "n", n)
		}
		log.Error("another")
		log.Info("information")
		if got := strings.Count(out.String(), "no disk"); got != Lines {
			t.Errorf("the error was written %d times, want %d", got, Lines)
		}
		for _, want := range []string{"another", "information"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("there is no line %q", want)
			}
		}
		if strings.Contains(out.String(), "left out") {
			t.Error("lines are reported before the period is over")
		}

		time.Sleep(Period)
		out.Reset()
		log.Info("later")
		want := `level=ERROR msg="similar lines were left out" cluster=c1 lines=2980 like="no disk"`
		if lines := strings.Split(out.String(), "\n"); len(lines) != 3 || !strings.Contains(lines[0], want) || !strings.Contains(lines[1], "later") {
			t.Errorf("got\n%s\nwant a line with\n%s\nand the later one", out.String(), want)
		}
		out.Reset()
		log.Info("last")
		if strings.Contains(out.String(), "left out") {
			t.Error("the lines are reported twice")
		}
	})
}

// Lines below a warning pass, however many there are.
func TestInformationPasses(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(New(slog.NewTextHandler(&out, nil)))
	for range 10 * Lines {
		log.Info("message")
	}
	if got := strings.Count(out.String(), "\n"); got != 10*Lines {
		t.Errorf("%d lines, want %d", got, 10*Lines)
	}
}

// Two calls of New limit once, so that nothing is left out of a report.
func TestNewTwice(t *testing.T) {
	h := New(slog.DiscardHandler)
	if New(h) != h {
		t.Error("the limit has a limit")
	}
	if h.Enabled(context.Background(), slog.LevelError) {
		t.Error("the handler is enabled, and the next one is not")
	}
}
