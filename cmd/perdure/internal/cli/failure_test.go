package cli

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestDescribe(t *testing.T) {
	for _, tc := range []struct {
		err             error
		reason, message string
	}{
		{errors.New("plain"), "FAILED", "plain"},
		{&usageError{"perdure x", errors.New("bad")}, "USAGE", "bad"},
		{Failuref("LOST", "2 lost"), "LOST", "2 lost"},
		{fmt.Errorf("client: subscribe: %w", &client.Error{Reason: "NO_SUCH_ENDPOINT", Message: "no endpoint"}), "NO_SUCH_ENDPOINT", "subscribe: no endpoint"},
		{errors.Join(client.ErrOutcomeUnknown, context.DeadlineExceeded), "OUTCOME_UNKNOWN", "the outcome is unknown; context deadline exceeded"},
		{fmt.Errorf("client: publisher to %q: %w", "x", fmt.Errorf("client: publish: %w", &client.Error{Reason: "STORE_FULL", Message: "store s: store s: it is full"})),
			"STORE_FULL", `publisher to "x": publish: store s: it is full`},
		{errors.Join(client.ErrOutcomeUnknown, fmt.Errorf("client: gave up (5s): %w", errors.New(`UNAVAILABLE: client: UNAVAILABLE: server h:1: connection error: desc = "transport: Error while dialing: dial tcp 127.0.0.1:1: connect: connection refused"`))),
			"OUTCOME_UNKNOWN", "the outcome is unknown; gave up (5s): server h:1: connection refused"},
		{fmt.Errorf("client: request: %w", &client.Error{Reason: "REJECTED", Message: "no soup"}), "REJECTED", "request: no soup"},
		{context.DeadlineExceeded, "TIMEOUT", "context deadline exceeded"},
		{context.Canceled, "INTERRUPTED", "interrupted"},
		{fmt.Errorf("client: save cluster: %w: %w", context.Canceled, &client.Error{Reason: "NO_LEADER", Message: "nobody leads"}), "INTERRUPTED", "save cluster: context canceled: nobody leads"},
	} {
		if c := Describe(tc.err); c.Reason != tc.reason || c.Message != tc.message {
			t.Errorf("%v: %s %q, want %s %q", tc.err, c.Reason, c.Message, tc.reason, tc.message)
		}
	}
}
