package guard

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"github.com/perdure/perdure/server/internal/base/process"
)

func TestLinkedGRPCCanBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if err := tryWire(); err != nil || !time.Now().Equal(began) {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// The file is a directory, so Open ends after the check.
func TestOpenChecksGRPC(t *testing.T) {
	wireWorks.Store(false)
	if _, err := Open(Options{Process: &process.Process{}, AuditLog: t.TempDir()}); err == nil || !wireWorks.Load() {
		t.Errorf("gRPC was checked: %v; the error is %v", wireWorks.Load(), err)
	}
}

// renamedWire has only the public methods of a call.
type renamedWire struct{ grpc.ServerTransportStream }

// emptyWire has the methods, and one of them has another meaning.
type emptyWire struct {
	grpc.ServerTransportStream
	wire
}

func (w emptyWire) Read(n int) (mem.BufferSlice, error) {
	data, err := w.wire.Read(n)
	data.Free()
	return nil, err
}

func TestChangedGRPCIsExplained(t *testing.T) {
	for name, change := range map[string]func(grpc.ServerTransportStream) grpc.ServerTransportStream{
		"other methods":   func(s grpc.ServerTransportStream) grpc.ServerTransportStream { return renamedWire{s} },
		"other behaviour": func(s grpc.ServerTransportStream) grpc.ServerTransportStream { return emptyWire{s, s.(wire)} },
	} {
		changed := func(ctx context.Context) context.Context {
			return grpc.NewContextWithServerTransportStream(ctx, change(grpc.ServerTransportStreamFromContext(ctx)))
		}
		err := tryWire(grpc.StreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			return handle(server, &markedStream{stream, changed(stream.Context())})
		}))
		if err == nil || !strings.Contains(err.Error(), "gRPC "+grpc.Version) || !strings.Contains(err.Error(), "go.mod") {
			t.Errorf("with %s: %v", name, err)
		}
	}
}
