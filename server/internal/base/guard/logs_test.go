package guard

import (
	"bytes"
	"log/slog"
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/process"
)

func TestLimitsBecomeEventsAtAnyLogLevel(t *testing.T) {
	pr := &process.Process{Events: new(eventlog.Ring)}
	gd := &Guard{Options: Options{Process: pr}}
	var log bytes.Buffer
	limited := pr.LimitLog(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError})))
	for range 3 {
		limited.Warn("too many connections")
		gd.noteEnd(t.Context(), fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "too many streams"))
		gd.noteEnd(t.Context(), fault.Newf(perdurepb.Reason_REASON_CLIENT_TIMEOUT, "silent"))
		gd.noteEnd(t.Context(), fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "usual"))
	}

	var kinds []string
	for _, e := range pr.Events.Read(0, time.Time{}).Events {
		kinds = append(kinds, e.Kind.Name)
	}
	if want := []string{"limit-reached", "limit-reached", "client-dropped"}; !slices.Equal(kinds, want) || log.Len() > 0 {
		t.Errorf("events %v, want %v; log: %s", kinds, want, &log)
	}
}
