package service

import "github.com/perdure/perdure/message"

// Lifetime says when the messages of a delivery expire, so that the client hands out none too late.
type Lifetime struct {
	Mortal bool  // else none of them expires, and the other fields are 0
	Born   int64 // from when their times to live count, in Now.Mono
	TTL    int64 // the message_ttl of the durable, in nanoseconds; 0 means no limit
}

// lifetime returns the lifetime of the batch that has a message. The time of the store has run on
// since the last entry.
func (s *Core) lifetime(durable uint64, id message.ID) Lifetime {
	l, ok := s.Machine.Lifetime(durable, id)
	if !ok {
		return Lifetime{}
	}
	return Lifetime{Mortal: true, Born: s.advancing.seen - l.Age, TTL: l.TTL}
}
