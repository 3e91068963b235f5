//go:build integration

package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	if os.Getenv(engineVariable) != "" || os.Getenv(serverVariable) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestScenario(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var out strings.Builder
	if err := play(ctx, &out); err != nil || !strings.Contains(out.String(), "Each of the 72 jobs was completed once") {
		t.Errorf("%v; it printed\n%s", err, &out)
	}
}
