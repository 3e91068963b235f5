package routing

import (
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

const (
	// DelayedType is the argument that says how an exchange of the type Delayed routes.
	DelayedType = "x-delayed-type"
	// DelayHeader has the delay of a message, in milliseconds.
	DelayHeader = "x-delay"
	// MaxDelay is ten years.
	MaxDelay = 10 * 365 * 24 * time.Hour
)

// RoutesAs returns the type whose rules an exchange follows.
func RoutesAs(kind string, args wire.Table) string {
	if kind == Delayed {
		kind, _ = args.Get(DelayedType).Text()
	}
	return kind
}

// DelayOf returns the delay that headers ask for, or 0. It reports false unless the header is missing, void, or a number up to MaxDelay.
func DelayOf(headers wire.Table) (time.Duration, bool) {
	var ms float64
	switch v := headers.Get(DelayHeader).Plain(); v.Kind {
	case 0, wire.KindVoid:
	case wire.KindLong:
		n, _ := v.Int()
		ms = float64(n)
	case wire.KindDouble:
		ms, _ = v.Float()
	case wire.KindString:
		n, err := strconv.ParseInt(v.Raw, 10, 64)
		if err != nil {
			return 0, false
		}
		ms = float64(n)
	default:
		return 0, false
	}
	if math.IsNaN(ms) || ms > float64(MaxDelay.Milliseconds()) {
		return 0, false
	}
	return time.Duration(max(ms, 0)) * time.Millisecond, true
}

// AfterDelay returns the headers of a message that is due. They have the negative delay, so no exchange delays the message again.
// That has 32 bits if it fits, because some clients read 64 bits without their sign.
func AfterDelay(headers wire.Table) wire.Table {
	delay, _ := DelayOf(headers)
	if delay == 0 {
		return headers
	}
	ms := -delay.Milliseconds()
	v := wire.Int(ms)
	if ms >= math.MinInt32 {
		v = wire.Value{Kind: 'I', Raw: string(binary.BigEndian.AppendUint32(nil, uint32(ms)))}
	}
	return headers.With(wire.Field{Name: DelayHeader, Value: v})
}
