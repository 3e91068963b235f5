package dataapi

import (
	"context"
	"sync"
	"time"
)

// room is an amount of something that requests share.
type room struct {
	most  int64
	share int64 // of one user; anonymous requests may use all

	mu struct {
		sync.Mutex
		used   int64
		ofUser map[string]int64
		eased  chan struct{} // closed when a request leaves; nil if no request waits
	}
}

func newRoom(most, share int64) *room {
	r := &room{most: most, share: share}
	r.mu.ofUser = map[string]int64{}
	return r
}

// take takes n for a user. It reports whether there was room within patience.
func (r *room) take(ctx context.Context, user string, n int64, patience time.Duration) bool {
	eased := r.try(user, n)
	if eased == nil || patience == 0 {
		return eased == nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ; eased != nil; eased = r.try(user, n) {
		select {
		case <-eased:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// try takes n and returns nil, or returns a channel that is closed when there may be room.
func (r *room) try(user string, n int64) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.used+n <= r.most && (user == "" || r.mu.ofUser[user]+n <= r.share) {
		r.mu.used += n
		r.mu.ofUser[user] += n
		return nil
	}
	if r.mu.eased == nil {
		r.mu.eased = make(chan struct{})
	}
	return r.mu.eased
}

func (r *room) inUse() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.used
}

// give returns what take has taken.
func (r *room) give(user string, n int64) {
	if n == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.used -= n
	if r.mu.ofUser[user] -= n; r.mu.ofUser[user] == 0 {
		delete(r.mu.ofUser, user)
	}
	if r.mu.eased != nil {
		close(r.mu.eased)
		r.mu.eased = nil
	}
}
