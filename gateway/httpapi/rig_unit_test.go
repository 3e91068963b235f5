package httpapi

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testtier"
)

func TestMain(m *testing.M) {
	testtier.Overlap()
	goleak.VerifyTestMain(m)
}

// object is a JSON object.
type object = map[string]any

func must[T any](v T, err error) T { return apitest.Must(v, err) }
