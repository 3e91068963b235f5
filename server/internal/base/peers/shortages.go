package peers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/memory"
)

const (
	// shortageTime bounds the call that tells the others.
	shortageTime = time.Second
	// ToldFor is how long a report counts.
	ToldFor = 5 * time.Second
)

// Shortage is a server's report to the others: the durability modes for which its disk
// has no room, and its shortage of memory.
type Shortage struct {
	Server uint64             `json:"server"`
	Short  []realm.Durability `json:"short"`
	Memory *memory.Shortage   `json:"memory,omitempty"`
}

// Shortages are the reports of the other servers.
type Shortages struct {
	Any  atomic.Bool // a report may stop messages
	Keys atomic.Bool // a report limits automatic keys, as healthy servers do too

	mu   sync.Mutex
	told map[uint64]told // by server
}

type told struct {
	short  []realm.Durability
	memory *memory.Shortage
	until  time.Time
}

// Note records a server's report.
func (s *Shortages) Note(m Shortage, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.told == nil {
		s.told = map[uint64]told{}
	}
	if len(m.Short) == 0 && m.Memory == nil {
		delete(s.told, m.Server)
	} else {
		s.told[m.Server] = told{m.Short, m.Memory, now.Add(ToldFor)}
	}
	s.summarize()
}

// Expire removes outdated reports.
func (s *Shortages) Expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.told, func(_ uint64, t told) bool { return now.After(t.until) })
	s.summarize()
}

// summarize sets Any and Keys. The caller holds the lock.
func (s *Shortages) summarize() {
	var stops, keys bool
	for _, t := range s.told {
		stops = stops || len(t.short) > 0 || t.memory.Reached(memory.Short)
		keys = keys || t.memory.LimitsKeys()
	}
	s.Any.Store(stops)
	s.Keys.Store(keys)
}

// Of reports whether a server has reported that it has no room.
func (s *Shortages) Of(server uint64, d realm.Durability) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.told[server].short, d)
}

// Memory returns the shortage of memory that a server has reported, or nil.
func (s *Shortages) Memory(server uint64) *memory.Shortage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.told[server].memory
}

const shortageCall = Call[Shortage, None](CallShortage)

// TellShortage tells the servers that are up. A server that misses the report assumes
// that there is room. Then the replicas on this server take no more entries once their
// room is used up.
func (ps *Peers) TellShortage(ctx context.Context, m Shortage) {
	if m.Server == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shortageTime)
	defer cancel()
	shortageCall.Tell(ctx, ps, m)
}
