package integration

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
)

// producers names the test that produces each reason on the wire. TestMain checks that the list is
// correct.
var producers = map[perdurepb.Reason]string{
	perdurepb.Reason_REASON_INVALID_ARGUMENT:   "TestSequencesThroughTheStream",
	perdurepb.Reason_REASON_NO_SUCH_ENDPOINT:   "TestNamesThatDoNotExist",
	perdurepb.Reason_REASON_NO_SUCH_STORE:      "TestNamesThatDoNotExist",
	perdurepb.Reason_REASON_NO_SUCH_DURABLE:    "TestNamesThatDoNotExist",
	perdurepb.Reason_REASON_INVALID_NAME:       "TestNames",
	perdurepb.Reason_REASON_INVALID_MATCHER:    "TestMatchersAndKinds",
	perdurepb.Reason_REASON_MATCHER_MISMATCH:   "TestMatchersAndKinds",
	perdurepb.Reason_REASON_RULES_MISMATCH:     "TestMatchersAndKinds",
	perdurepb.Reason_REASON_KIND_MISMATCH:      "TestMatchersAndKinds",
	perdurepb.Reason_REASON_NO_TEMPLATE:        "TestMatchersAndKinds",
	perdurepb.Reason_REASON_NO_SUCH_LINK:       "TestPauseLink",
	perdurepb.Reason_REASON_NO_SUCH_SITE:       "TestSwitchRefused",
	perdurepb.Reason_REASON_SITE_REFUSED:       "TestSwitchRefused",
	perdurepb.Reason_REASON_WRONG_ENDPOINT:     "TestSubjectOfAnotherEndpoint",
	perdurepb.Reason_REASON_UNWANTED:           "TestPublisherDemandsThatMessagesAreWanted",
	perdurepb.Reason_REASON_NO_SUCH_CLUSTER:    "TestSuspendWhatIsNotThere",
	perdurepb.Reason_REASON_SUSPENDED:          "TestSuspended",
	perdurepb.Reason_REASON_NOT_SUSPENDED:      "TestSaveRefused",
	perdurepb.Reason_REASON_DISCONNECTED:       "TestDisconnected",
	perdurepb.Reason_REASON_READ_ONLY:          "TestReadOnlyByHand",
	perdurepb.Reason_REASON_CANNOT_LEAD:        "TestLeadCluster",
	perdurepb.Reason_REASON_MESSAGE_TOO_LARGE:  "TestRefusedBatches",
	perdurepb.Reason_REASON_BATCH_TOO_LARGE:    "TestRefusedBatches",
	perdurepb.Reason_REASON_BATCH_CORRUPT:      "TestRefusedBatches",
	perdurepb.Reason_REASON_STORE_FULL:         "TestStoreFull",
	perdurepb.Reason_REASON_SEQUENCE_GAP:       "TestSequencesThroughTheStream",
	perdurepb.Reason_REASON_SEQUENCE_REUSED:    "TestSequencesThroughTheStream",
	perdurepb.Reason_REASON_RECEIPT_FORGOTTEN:  "TestSequencesThroughTheStream",
	perdurepb.Reason_REASON_KEY_FORGOTTEN:      "TestEvictedKeyIsReported",
	perdurepb.Reason_REASON_ABORTED:            "TestRefusedBatches",
	perdurepb.Reason_REASON_SESSION_UNKNOWN:    "TestSessionsThatCannotBeResumed",
	perdurepb.Reason_REASON_EPOCH_CHANGED:      "TestSessionsThatCannotBeResumed",
	perdurepb.Reason_REASON_CONFLICT:           "TestTransactionsThroughTheStream",
	perdurepb.Reason_REASON_NOT_OWNER:          "TestNotOwner",
	perdurepb.Reason_REASON_FORCE_CLOSED:       "TestTakeoverThroughTheStream",
	perdurepb.Reason_REASON_DURABLE_DELETED:    "TestDurableDeleted",
	perdurepb.Reason_REASON_ALREADY_SUBSCRIBED: "TestTakeoverThroughTheStream",
	perdurepb.Reason_REASON_FENCED:             "TestJoinRefusals",
	perdurepb.Reason_REASON_NO_RETENTION:       "TestRewindWithoutRetention",
	perdurepb.Reason_REASON_COMPACTED:          "TestForgottenDeletions",
	perdurepb.Reason_REASON_NOT_LEADER:         "TestThreeServers",
	perdurepb.Reason_REASON_NO_LEADER:          "TestNoLeader",
	perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN: "TestALostDiskIsReported",
	perdurepb.Reason_REASON_OVERLOADED:         "TestStreamsAreBounded",
	perdurepb.Reason_REASON_STOPPING:           "TestThreeServers",
	perdurepb.Reason_REASON_OUTCOME_UNKNOWN:    "TestThreeServers",
	perdurepb.Reason_REASON_CLIENT_TIMEOUT:     "TestSilentClients",
	perdurepb.Reason_REASON_CORRUPT:            "TestStoredBatchIsCorrupt",
	perdurepb.Reason_REASON_REALM_INVALID:      "TestRealmErrors",
	perdurepb.Reason_REASON_REVISION_CONFLICT:  "TestRealmErrors",
	perdurepb.Reason_REASON_REALM_FORMING:      "TestForming",
	perdurepb.Reason_REASON_WOULD_DELETE:       "TestApplyRealmKeeping",
	perdurepb.Reason_REASON_WOULD_OPEN:         "TestOpeningTakesAWord",
	perdurepb.Reason_REASON_REALM_LOCKED:       "TestRealmLock",
	perdurepb.Reason_REASON_STATE_TRUNCATED:    "TestLoadBadFiles",
	perdurepb.Reason_REASON_STATE_ALTERED:      "TestLoadBadFiles",
	perdurepb.Reason_REASON_STATE_FOREIGN:      "TestLoadBadFiles",
	perdurepb.Reason_REASON_STATE_NEWER:        "TestLoadBadFiles",
	perdurepb.Reason_REASON_NOT_EMPTY:          "TestLoadRefused",
	perdurepb.Reason_REASON_LOAD_REFUSED:       "TestLoadRefused",
	perdurepb.Reason_REASON_LOADING:            "TestLoadInterrupted",
	perdurepb.Reason_REASON_NO_SUCH_LOAD:       "TestLoadInterrupted",
	perdurepb.Reason_REASON_NO_SUCH_FILE:       "TestStateFiles",
	perdurepb.Reason_REASON_FILE_FAILED:        "TestStateFiles",
	perdurepb.Reason_REASON_UNAUTHENTICATED:    "TestUsersLogIn",
	perdurepb.Reason_REASON_ISSUER_UNAVAILABLE: "TestIssuerIsAwayForAMoment",
	perdurepb.Reason_REASON_THROTTLED:          "TestUsersLogIn",
	perdurepb.Reason_REASON_PERMISSION_DENIED:  "TestEveryCallIsGuarded",
	perdurepb.Reason_REASON_INTERNAL:           "TestPanicsAreAnswered",
	perdurepb.Reason_REASON_FORCE_REFUSED:      "TestForceRefused",
}

func TestEveryReasonIsProduced(t *testing.T) {
	var tests strings.Builder
	names, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range names {
		if strings.HasSuffix(f.Name(), "_test.go") {
			b, err := os.ReadFile(f.Name())
			if err != nil {
				t.Fatal(err)
			}
			tests.Write(b)
		}
	}
	for _, r := range reasons() {
		if test := producers[r]; !strings.Contains(tests.String(), "func "+test+"(t *testing.T)") {
			t.Errorf("%v: no test %q produces it", r, test)
		}
	}
}

// reasons returns every reason that an error can have.
func reasons() (all []perdurepb.Reason) {
	values := perdurepb.Reason(0).Descriptor().Values()
	for i := range values.Len() {
		if r := perdurepb.Reason(values.Get(i).Number()); r != perdurepb.Reason_REASON_UNSPECIFIED {
			all = append(all, r)
		}
	}
	return all
}

func TestReceiveFault(t *testing.T) {
	var gone *fault.Gone
	if err := fault.OfReceive(status.Error(codes.Canceled, "the client left")); !errors.As(err, &gone) || status.Code(err) != codes.Canceled {
		t.Errorf("a client that left: %v", err)
	}
	if err := new(route.Target).StreamEnd(t.Context(), fault.OfReceive(status.Error(codes.Canceled, "the client left"))); status.Code(err) != codes.Canceled {
		t.Errorf("stream of a client that left: %v", err)
	}
	if err := new(route.Target).StreamEnd(t.Context(), errors.Join(io.EOF)); err != nil {
		t.Errorf("stream that ended well: %v", err)
	}
	wantReason(t, fault.OfReceive(fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "too large")), perdurepb.Reason_REASON_INVALID_ARGUMENT)
}
