package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testtier"
)

func TestMain(m *testing.M) {
	if os.Getenv(engineVariable) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestScenario(t *testing.T) {
	testtier.Long(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var out strings.Builder
	if err := play(ctx, &out); err != nil || !strings.Contains(out.String(), "Each of the 72 jobs was completed once") {
		t.Errorf("%v; it printed\n%s", err, &out)
	}
}
