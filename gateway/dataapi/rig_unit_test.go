package dataapi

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

func must[T any](v T, err error) T { return apitest.Must(v, err) }
