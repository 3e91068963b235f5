package httpjson

import (
	"net/http"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/server/fault"
)

func TestTroubleOfTheIssuerIsTemporary(t *testing.T) {
	t.Parallel()
	if f := Describe(fault.Newf(perdurepb.Reason_REASON_ISSUER_UNAVAILABLE, "away")); !f.Retryable || f.Status() != http.StatusServiceUnavailable {
		t.Errorf("%+v has the status %d", f, f.Status())
	}
}

func TestTemporaryRefusalsOfTheServerAreRetryable(t *testing.T) {
	if f := Describe(fault.Newf(perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN, "this server is empty")); !f.Retryable || f.Status() != 503 {
		t.Errorf("%+v has status %d", f, f.Status())
	}
}

func TestMessageDoesNotRepeatTheReason(t *testing.T) {
	if f := Describe(&client.Error{Reason: "REJECTED", Message: "no soup"}); f.Message != "no soup" {
		t.Errorf("%+v", f)
	}
}
