package hosted

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
)

// StallTimeout is how long a change of members may make no progress before the status reports
// it. Each step takes a few elections at most, and copying data counts as progress.
const StallTimeout = 20 * time.Second

// Stall notices that a change of members makes no progress. The reconciler feeds it, and any
// goroutine may read it.
type Stall struct {
	mu struct {
		sync.Mutex
		stage string // empty while nothing changes
		since time.Time
		text  string
	}
}

// Note records how far a change is. stage is another text after each step. awaits says what the
// next step needs.
func (s *Stall) Note(now time.Time, stage, awaits string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stage != s.mu.stage {
		s.mu.stage, s.mu.since = stage, now
	}
	s.mu.text = awaits
}

// End records that nothing changes, or that another server watches the change.
func (s *Stall) End() { s.Note(time.Time{}, "", "") }

// Problems returns the text for the status if the change stalls. what names the change.
func (s *Stall) Problems(now time.Time, what string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stage == "" || now.Sub(s.mu.since) < StallTimeout {
		return nil
	}
	return []string{fmt.Sprintf("the change of %s has made no progress for more than %v: %s", what, StallTimeout, s.mu.text)}
}

// Threatened are the stores with messages that a definition may delete, by name. A store that the
// definition lacks has the id of its last message, and the others have 0.
type Threatened map[string]message.ID

// SavedStores is the outcome of a leader's attempt to set stores aside.
type SavedStores struct {
	Revision uint64
	Stores   Threatened
	Err      error
}

// Covers reports whether the file has these stores.
func (s *SavedStores) Covers(want Threatened) bool {
	for name, last := range want {
		if have, ok := s.Stores[name]; !ok || have != last {
			return false
		}
	}
	return s.Err == nil
}

// Problems returns why the definition waits, if the attempt has failed. s may be nil.
func (s *SavedStores) Problems() []string {
	if s == nil || s.Err == nil || errors.Is(s.Err, context.Canceled) {
		return nil
	}
	return []string{"the definition waits, because it may delete messages that are not set aside yet: " + fault.Plain(s.Err)}
}
