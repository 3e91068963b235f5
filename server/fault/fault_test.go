package fault

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

func TestEveryReasonIsDecided(t *testing.T) {
	values := perdurepb.Reason(0).Descriptor().Values()
	for i := range values.Len() {
		r := perdurepb.Reason(values.Get(i).Number())
		n, decided := statusByReason[r]
		if r == perdurepb.Reason_REASON_UNSPECIFIED {
			if decided {
				t.Errorf("%v is no reason", r)
			}
			continue
		}
		if !decided || n.code == codes.OK {
			t.Errorf("%v has no status code", r)
		}
	}
	if len(statusByReason) != values.Len()-1 {
		t.Errorf("%d reasons decided, there are %d", len(statusByReason), values.Len()-1)
	}
}

// Retryable reasons have the status codes that clients of other projects retry, and all other
// reasons have other codes. There are few exceptions.
func TestCodesAgreeWithRetrying(t *testing.T) {
	passing := []codes.Code{codes.Unavailable, codes.ResourceExhausted, codes.Aborted, codes.DeadlineExceeded, codes.Unknown}
	exceptions := []perdurepb.Reason{
		perdurepb.Reason_REASON_SEQUENCE_GAP,      // the client continues at another sequence
		perdurepb.Reason_REASON_FORCE_CLOSED,      // two subscribers would take the durable from each other for ever
		perdurepb.Reason_REASON_REVISION_CONFLICT, // the client must first read the new definition
		perdurepb.Reason_REASON_CORRUPT,           // the next leader has its own copy
	}
	for r, n := range statusByReason {
		if n.retry != slices.Contains(passing, n.code) && !slices.Contains(exceptions, r) {
			t.Errorf("%v: code %v, retryable %v", r, n.code, n.retry)
		}
	}
}

// The manual says which errors are retryable, and agrees with what servers send.
func TestManualAgreesWithRetrying(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/errors.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `([A-Z_]+)` \\|.*\\|([^|]*)\\|$").FindAllStringSubmatch(string(manual), -1)
	if len(rows) != len(statusByReason) {
		t.Errorf("docs/reference/errors.md has %d reasons, there are %d", len(rows), len(statusByReason))
	}
	for _, row := range rows {
		reason := perdurepb.Reason(perdurepb.Reason_value["REASON_"+row[1]])
		if says := strings.HasPrefix(strings.TrimSpace(row[2]), "yes"); says != statusByReason[reason].retry {
			t.Errorf("docs/reference/errors.md: %s is retryable: %v; servers say %v", row[1], says, statusByReason[reason].retry)
		}
	}
}

func TestOf(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want perdurepb.Reason
	}{
		{cluster.ErrNotLeader, perdurepb.Reason_REASON_NOT_LEADER},
		{cluster.ErrStopped, perdurepb.Reason_REASON_STOPPING},
		{cluster.ErrUnknownOutcome, perdurepb.Reason_REASON_OUTCOME_UNKNOWN},
		{cluster.ErrInstalling, perdurepb.Reason_REASON_OVERLOADED},
		{cluster.ErrTooLarge, perdurepb.Reason_REASON_BATCH_TOO_LARGE},
		{cluster.ErrMayHaveForgotten, perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN},
		{service.ErrForceClosed, perdurepb.Reason_REASON_FORCE_CLOSED},
		{service.ErrNoDurable, perdurepb.Reason_REASON_NO_SUCH_DURABLE},
		{raftlog.ErrCorrupt, perdurepb.Reason_REASON_CORRUPT},
		{&raftlog.CorruptError{What: "a page"}, perdurepb.Reason_REASON_CORRUPT},
		{&raftlog.DamagedError{Waits: "s3 is away"}, perdurepb.Reason_REASON_OVERLOADED},
		{message.ErrName, perdurepb.Reason_REASON_INVALID_NAME},
		{message.ErrUTF8, perdurepb.Reason_REASON_INVALID_ARGUMENT},
		{message.ErrVersion, perdurepb.Reason_REASON_BATCH_CORRUPT},
		{context.Canceled, perdurepb.Reason_REASON_OUTCOME_UNKNOWN},
		{Newf(perdurepb.Reason_REASON_OVERLOADED, "x"), perdurepb.Reason_REASON_OVERLOADED},
		{errors.New("canary: a path of the server"), perdurepb.Reason_REASON_INTERNAL},
	} {
		f := Of(fmt.Errorf("somewhere: %w", tc.err))
		if f.Reason != tc.want {
			t.Errorf("%v became %v", tc.err, f.Reason)
		}
		if strings.Contains(f.Text, "canary") {
			t.Errorf("an internal error shows its text: %s", f.Text)
		}
		checkError(t, f)
	}
}

// checkError checks the status that gRPC sends for a fault.
func checkError(t *testing.T, f *Fault) {
	t.Helper()
	s := status.Convert(f)
	if s.Code() != statusByReason[f.Reason].code || len(s.Details()) != 1 {
		t.Fatalf("%v is sent as %v", f.Reason, s)
	}
	e, ok := s.Details()[0].(*perdurepb.Error)
	if !ok || e.Reason != f.Reason || e.Message == "" || e.Retryable != statusByReason[f.Reason].retry {
		t.Errorf("%v is sent as %v", f.Reason, e)
	}
}

// Every result of a command that a client can cause has a reason of its own.
func TestResultReasons(t *testing.T) {
	internal := []store.Code{store.OK, store.Stale, store.NameTaken, store.Diverged}
	for c := range store.Diverged + 1 {
		_, ok := resultReasons[c]
		if ok == slices.Contains(internal, c) {
			t.Errorf("result %v: has a reason: %v", c, ok)
		}
	}
	f := OfResult(store.Result{Code: store.SequenceGap, Last: 7, Detail: "sequence 9 follows 7"})
	if f.Last != 7 || !strings.Contains(f.Text, "9 follows 7") {
		t.Errorf("fault %+v", f)
	}
}
