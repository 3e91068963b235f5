package fault

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// TestClientsThatAreGone checks which errors mean that the client has ended the stream.
// These are not errors of the server, whether it was receiving or sending.
func TestClientsThatAreGone(t *testing.T) {
	for err, want := range map[error]bool{
		status.Error(codes.Canceled, "context canceled"):             true,
		status.Error(codes.Unavailable, "transport is closing"):      true,
		fmt.Errorf("send: %w", status.Error(codes.Canceled, "gone")): true,
		status.Error(codes.Internal, "it does not encode"):           false,
		context.Canceled:                                   false,
		errors.New("the disk is on fire"):                  false,
		Newf(perdurepb.Reason_REASON_STOPPING, "stopping"): false, // Unavailable, and ours
	} {
		if got := unsent(err); got != want {
			t.Errorf("%v: %v, want %v", err, got, want)
		}
	}
}
