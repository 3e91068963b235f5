package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// The error of an interrupted load, or of one with an unknown outcome, says how to continue.
func TestUnfinishedLoad(t *testing.T) {
	refused := &client.Error{Reason: "LOAD_REFUSED", Message: "it does not fit"}
	for _, tc := range []struct {
		err    error
		reason string
		hint   bool
	}{
		{fmt.Errorf("client: load cluster: %w", context.Canceled), cli.ReasonInterrupted, false},
		{errors.Join(client.ErrOutcomeUnknown, context.Canceled), "OUTCOME_UNKNOWN", true},
		{errors.Join(client.ErrOutcomeUnknown, &client.Error{Reason: "NO_LEADER", Message: "nobody leads", Retryable: true}), "OUTCOME_UNKNOWN", true},
		{refused, "LOAD_REFUSED", false},
	} {
		c := cli.Describe(unfinished(tc.err, "main"))
		if c.Reason != tc.reason || strings.Contains(c.Message, "repeat the command") != tc.hint || strings.Contains(c.Message, "cluster load main --abort") != tc.hint {
			t.Errorf("%v: %s: %s", tc.err, c.Reason, c.Message)
		}
	}
}
