package routing

import (
	"math"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestDelayHeader(t *testing.T) {
	const invalid = -1
	for value, want := range map[wire.Value]int64{
		wire.Int(5): 5, wire.String("5"): 5, wire.Float(5.9): 5, {Kind: 'B', Raw: "\xff"}: 255, wire.Int(1 << 33): 1 << 33,
		wire.Int(0): 0, wire.Int(math.MinInt64): 0, {Kind: wire.KindVoid}: 0,
		wire.String("5s"): invalid, wire.Bool(true): invalid, wire.Float(math.NaN()): invalid, wire.Int(math.MaxInt64): invalid,
	} {
		headers := wire.NewTable(wire.Field{Name: DelayHeader, Value: value})
		if got, valid := DelayOf(headers); valid != (want != invalid) || got.Milliseconds() != max(want, 0) {
			t.Errorf("%v gives %v, %v; want %d", value, got, valid, want)
		}
		if after, _ := AfterDelay(headers).Get(DelayHeader).Int(); want > 0 && after != -want {
			t.Errorf("%v becomes %d", value, after)
		}
	}
}
