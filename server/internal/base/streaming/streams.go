package streaming

import (
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// Streams are the open streams. The server ends them when it stops.
type Streams struct {
	most int // that may be open at once

	mu   sync.Mutex
	next uint64
	ends map[uint64]func(error)
	uses map[uint64]uint64 // the stores of those that use one
	over error             // why no more may be opened
}

// NewStreams returns a table for at most so many streams.
func NewStreams(most int) *Streams {
	return &Streams{most: most, ends: map[uint64]func(error){}, uses: map[uint64]uint64{}}
}

// Add registers a stream, and release removes it.
func (s *Streams) Add(end func(error)) (release func(), err error) { return s.AddTo(0, end) }

// AddTo registers a stream that uses a store.
func (s *Streams) AddTo(store uint64, end func(error)) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over != nil {
		return nil, s.over
	}
	if len(s.ends) >= s.most {
		return nil, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "this server has %d open streams, which is its limit; close some, or try later", s.most)
	}
	s.next++
	id := s.next
	s.ends[id] = end
	if store != 0 {
		s.uses[id] = store
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.ends, id)
		delete(s.uses, id)
	}, nil
}

// EndStore ends all streams that use a store.
func (s *Streams) EndStore(store uint64, err error) { s.EndStores(map[uint64]error{store: err}) }

// EndStores is EndStore for several stores, each with its error.
func (s *Streams) EndStores(why map[uint64]error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, used := range s.uses {
		if err := why[used]; err != nil {
			s.ends[id](err)
		}
	}
}

// EndAll ends all streams with err, and refuses new ones.
func (s *Streams) EndAll(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = err
	for _, end := range s.ends {
		end(err)
	}
}

// Count returns the number of open streams.
func (s *Streams) Count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.ends)
}
