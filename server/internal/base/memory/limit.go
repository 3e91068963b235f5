package memory

import (
	"fmt"
	"math"

	"github.com/perdure/perdure/internal/heap"
	"github.com/perdure/perdure/realm"
)

const (
	// leastLimit is the lowest limit. With less, an empty server under load would refuse messages.
	leastLimit = 128 << 20
	// ampleLimit is the limit from which caches and buffers have their whole size.
	ampleLimit = 2 << 30
)

// Limit is the memory that a server may have. The zero value switches the guard off.
type Limit struct {
	Bytes    uint64
	Enforced bool // otherwise the guard only warns
}

// ParseLimit reads the setting: a size, auto or off. An empty setting is like auto, but the guard then only warns,
// because the heap may belong to a program that embeds the server.
func ParseLimit(setting string) (Limit, error) {
	switch setting {
	case "off":
		return Limit{}, nil
	case "", "auto":
		found := heap.Limit()
		if found == 0 {
			return Limit{}, nil
		}
		return Limit{Bytes: max(found, leastLimit), Enforced: setting != ""}, nil
	}
	n, err := realm.ParseSize(setting)
	if err != nil || n < leastLimit {
		return Limit{}, fmt.Errorf("%q is not a limit; give auto, off, or a size of at least %s, without a fraction", setting, realm.FormatSize(leastLimit))
	}
	return Limit{Bytes: uint64(n), Enforced: true}, nil
}

// Divisor returns the number by which a server divides the sizes of its caches and buffers: 1 to 16.
func (l Limit) Divisor() int {
	if !l.Enforced {
		return 1
	}
	return int(max(1, (ampleLimit+l.Bytes/2)/l.Bytes))
}

func (l Limit) percent(n uint64) uint64 { return l.Bytes / 100 * n }

// The memory that a server must have for each of the things that clients can keep open. Each leaves room for the others, and for messages.
const (
	PerStream     = 64 << 10
	PerConnection = 256 << 10 // so that connections take at most a quarter
	PerWaiting    = 256 << 10 // a request over HTTP that waits
)

// Count returns how many things fit that need so many bytes each. Without an enforced limit, it returns otherwise.
func (l Limit) Count(each uint64, otherwise int) int {
	if !l.Enforced {
		return otherwise
	}
	return int(min(l.Bytes/each, math.MaxInt32))
}
