package amqp

import (
	"slices"
	"testing"

	"go.uber.org/goleak"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/recycle"
	"github.com/perdure/perdure/internal/testtier"
)

func TestMain(m *testing.M) {
	testtier.Overlap()
	recycle.Overwrite()
	goleak.VerifyTestMain(m)
}

func must[T any](v T, err error) T { return apitest.Must(v, err) }

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// args returns a table of names and values. A value is a string, an int, a bool, a []string, a wire.Table or a wire.Value.
func args(pairs ...any) wire.Table {
	var fields []wire.Field
	for pair := range slices.Chunk(pairs, 2) {
		f := wire.Field{Name: pair[0].(string)}
		switch v := pair[1].(type) {
		case string:
			f.Value = wire.String(v)
		case int:
			f.Value = wire.Int(int64(v))
		case bool:
			f.Value = wire.Bool(v)
		case []string:
			f.Value = wire.Strings(v...)
		case wire.Table:
			f.Value = wire.Nested(v)
		default:
			f.Value = v.(wire.Value)
		}
		fields = append(fields, f)
	}
	return wire.NewTable(fields...)
}
