package integration

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/server"

	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// logged keeps what a server logs, for failures.
type logged struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// single is the configuration of a realm of one server, which forms at once.
func single(t testing.TB) server.Config {
	t.Helper()
	return server.Config{
		Name: "s1", Data: filepath.Join(t.TempDir(), "s1"), Core: "s1=127.0.0.1:1",
		ListenClient: "127.0.0.1:0", ListenPeer: "127.0.0.1:0", ListenOps: "127.0.0.1:0",
	}
}

// reasonOf returns the typed error in a status.
func reasonOf(t testing.TB, err error) *perdurepb.Error {
	t.Helper()
	s, ok := status.FromError(err)
	if !ok || err == nil {
		t.Fatalf("no status: %v", err)
	}
	for _, d := range s.Details() {
		if e, ok := d.(*perdurepb.Error); ok {
			if want := status.Code(fault.Newf(e.Reason, "")); s.Code() != want {
				t.Errorf("%v came with code %v, want %v", e.Reason, s.Code(), want)
			}
			checkError(t, e)
			return e
		}
	}
	t.Fatalf("status without details: %v", err)
	return nil
}

// checkError checks what every error must have.
func checkError(t testing.TB, e *perdurepb.Error) {
	t.Helper()
	produced.Store(e.Reason, true)
	if e.Message == "" || e.Retryable != fault.Newf(e.Reason, "").Proto().Retryable {
		t.Errorf("error %v: message %q, retryable %v", e.Reason, e.Message, e.Retryable)
	}
}

// produced are the reasons that some test has seen on the wire.
var produced sync.Map

func wantReason(t testing.TB, err error, want perdurepb.Reason) *perdurepb.Error {
	t.Helper()
	e := reasonOf(t, err)
	if e.Reason != want {
		t.Fatalf("%v: %s, want %v", e.Reason, e.Message, want)
	}
	return e
}
