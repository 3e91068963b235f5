package states

import (
	"context"
	"runtime"

	"github.com/perdure/perdure/server/internal/base/pace"
)

// processorsForSave is the number of processors from which a save has one for itself, also beside clients.
const processorsForSave = 8

// paced returns the function that a save beside clients calls between its pieces.
func (s *States) paced(ctx context.Context) func() error {
	share := min(max(float64(runtime.GOMAXPROCS(0))/processorsForSave, pace.Quarter), 1)
	if s.options.Appended == nil {
		return func() error { return context.Cause(ctx) }
	}
	return pace.Yielding(ctx, share, s.options.Appended)
}
