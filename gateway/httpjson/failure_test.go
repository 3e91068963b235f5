package httpjson

import (
	"net/http"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

func TestTroubleOfTheIssuerIsTemporary(t *testing.T) {
	t.Parallel()
	if f := Describe(fault.Newf(perdurepb.Reason_REASON_ISSUER_UNAVAILABLE, "away")); !f.Retryable || f.Status() != http.StatusServiceUnavailable {
		t.Errorf("%+v has the status %d", f, f.Status())
	}
}
