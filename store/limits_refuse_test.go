package store

import (
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

func TestADurableRefusesOnlyBeyondItsByteLimit(t *testing.T) {
	b := newBatch(t, 1, "0")
	publish, size := AppendPublish(nil, 1, 0, 0, 0, b), share(uint64(len(b)), 1)
	for name, tc := range map[string]struct {
		limit uint64
		fit   int
	}{
		"exactly one":   {size, 1},
		"nearly three":  {3*size - 1, 2},
		"exactly three": {3 * size, 3},
	} {
		t.Run(name, func(t *testing.T) {
			r := newQueueRig(t, &statepb.Rules{DiscardRefuse: true, ByteLimit: tc.limit})
			for range tc.fit {
				r.want(OK, publish)
			}
			if got := r.want(StoreFull, publish); got.Durable != 10 {
				t.Errorf("the refusal names durable %d, want 10", got.Durable)
			}
			r.want(OK, AppendSettle(nil, 10, []Range{{1, 1}}))
			r.want(OK, publish)
			r.want(StoreFull, publish)
		})
	}
}
