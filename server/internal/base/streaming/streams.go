package streaming

import (
	"sync"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// Streams are the open streams. The server ends them when it stops.
//
// Each stream takes memory, so a program that leaks them could make the server refuse everybody's messages. So one user has at most twice as
// many as are free, and a newcomer always finds room. Without logins, each store has such a share. For example, of 9,000 streams one
// user gets 6,000, and the next one 2,000.
type Streams struct {
	most int // that clients may have open at once

	mu      sync.Mutex
	next    uint64
	ends    map[uint64]func(error)
	uses    map[uint64]uint64 // the stores of those that use one
	clients int               // how many of them clients have
	shares  map[share]int     // the same, for each share
	over    error             // why no more may be opened
}

// Owner says who opens a stream. The zero Owner is the server itself.
type Owner struct {
	Client bool // otherwise it is of the server or of a gateway, which has limits of its own
	User   string
}

type share struct {
	user  string
	store uint64 // only without a user
}

// NewStreams returns a table for at most so many streams of clients.
func NewStreams(most int) *Streams {
	return &Streams{most: most, ends: map[uint64]func(error){}, uses: map[uint64]uint64{}, shares: map[share]int{}}
}

// Add registers a stream, and release removes it. store is the one that it uses, or 0.
func (s *Streams) Add(by Owner, store uint64, end func(error)) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := share{user: by.User}
	if by.User == "" {
		in.store = store
	}
	err = s.refusal(by, in)
	if err != nil {
		return nil, err
	}
	s.next++
	id := s.next
	s.ends[id] = end
	if store != 0 {
		s.uses[id] = store
	}
	s.count(by, in, 1)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if _, open := s.ends[id]; open {
			s.count(by, in, -1)
		}
		delete(s.ends, id)
		delete(s.uses, id)
	}, nil
}

// AddOwn registers a stream of the server that uses no store.
func (s *Streams) AddOwn(end func(error)) (release func(), err error) { return s.Add(Owner{}, 0, end) }

// refusal returns why a further stream may not be opened, or nil. The caller has locked s.mu.
func (s *Streams) refusal(by Owner, in share) error {
	const overloaded = perdurepb.Reason_REASON_OVERLOADED
	switch {
	case s.over != nil:
		return s.over
	case !by.Client && len(s.ends)-s.clients >= MaxStreamsInAll:
		return fault.Newf(overloaded, "the gateways of this server have %d open streams, which is their limit; close some consumers, or try later", MaxStreamsInAll)
	case !by.Client:
		return nil
	case s.clients >= s.most:
		return fault.Newf(overloaded, "this server has %d open streams, which is all that fit into its memory; close some, or try later", s.most)
	case in == share{} || s.shares[in] < 2*(s.most-s.clients): // a relay does not know the store, so the leader keeps that share
		return nil
	}
	whose := "user " + by.User
	if by.User == "" {
		whose = "this store"
	}
	return fault.Newf(overloaded, "%s has %d open streams at this server, which is its share of the %d that fit into the server's memory; "+
		"close the publishers, subscriptions and watches that you no longer need, or give the server more memory", whose, s.shares[in], s.most)
}

// count changes the streams of a client. The caller has locked s.mu.
func (s *Streams) count(by Owner, in share, more int) {
	if !by.Client {
		return
	}
	s.clients += more
	s.shares[in] += more
	if s.shares[in] == 0 {
		delete(s.shares, in)
	}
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
