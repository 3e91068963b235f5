package idle

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// A change of the leader ends all resting streams at once. Each end wakes several goroutines, and those of Raft would wait behind them.
//
// So a process with thousands of such streams ends each at a random time. They would wait on the [Ramp] anyway. Timeouts are never delayed.
//
// For example, a server with 5,000 idle consumers spreads their ends over one second.

const (
	spreadFrom = 2000                   // streams; fewer end at once
	spreadEach = 200 * time.Microsecond // about the work of one end
	spreadMost = 1500 * time.Millisecond
)

// sharesOfProcess counts the streams of all pulses, because they all use the same scheduler.
var sharesOfProcess atomic.Int64

// Spread calls end now or a little later. end must not block. timeout is that of the stream, and the delay stays far below it.
func Spread(timeout time.Duration, end func()) {
	if span := spreadOver(sharesOfProcess.Load(), timeout); span > 0 {
		time.AfterFunc(rand.N(span), end)
	} else {
		end()
	}
}

func spreadOver(streams int64, timeout time.Duration) time.Duration {
	if streams < spreadFrom {
		return 0
	}
	return min(time.Duration(streams)*spreadEach, spreadMost, timeout/3)
}
