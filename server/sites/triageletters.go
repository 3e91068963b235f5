package sites

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/process"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A queue for retries hands its messages on when they expire. So a recovery stores an expired message there, and it becomes a dead letter
// at once. That letter could push a newer message out of its next durable.
//
// So the message needs room in each discarding durable that its letter may reach, beside the letters that are on their way.
// For example, 5 lost messages of retry have expired, and parked has room for 2. Retry gets 2, and the others wait for a later run.

const (
	// letterHeaders is more than a message grows when it becomes a dead letter, with names of a usual length.
	letterHeaders = 1024
	// A step looks so often, with such pauses, whether its expired messages have left their durables.
	letterLooks, letterPause = 500, 10 * time.Millisecond
)

// letterRoom is the room of a durable that dead letters may reach.
type letterRoom struct {
	store.Room
	target string // a key of triage.used
	coming amount // letters that may be on their way there
}

func lettersExpired(d store.Durable) bool { return d.Letters(store.Expired) && !d.Kind().Keyed() }

func lettersInWords(name string, virtual bool) string {
	return "the dead-letter target of " + inWords(name, virtual)
}

func (c candidate) asLetter() amount { return amount{1, c.bytes + letterHeaders} }

// fitLetter judges the room for the letter of a message that has expired in d.
func (t *triage) fitLetter(c candidate, p pairing, d store.Durable) pairing {
	if p.why != "" {
		return p
	}
	if _, known := t.letterRooms[d.ID()]; !known {
		t.letterRooms[d.ID()] = t.letterRoomsOf(c, p.former, d)
	}
	p.letter, p.letterRooms = true, t.letterRooms[d.ID()]
	target := lettersInWords(p.present, t.virtual)
	p.crowds = t.full[target] || slices.ContainsFunc(p.letterRooms, func(r letterRoom) bool {
		sum := t.used[r.target].plus(r.coming).plus(c.asLetter())
		return !r.Fits(sum.Messages, sum.Bytes)
	})
	if p.crowds {
		p.why, p.refuses, t.full[target] = whyFull, false, true
	}
	return p
}

// letterRoomsOf returns the rooms that the letters of d need. A server does not know the routes of a virtual host. So a letter
// may reach any queue, unless the client has named the queues for d's former name.
func (t *triage) letterRoomsOf(c candidate, former string, d store.Durable) (rooms []letterRoom) {
	letters, ok := t.svc.Store(d.Rules().GetDeadLetter())
	if !ok {
		return nil
	}
	n := d.Condemned().Len()
	coming := amount{n, n * c.asLetter().Bytes}
	if !t.virtual {
		for _, to := range letters.Discarding() {
			rooms = append(rooms, letterRoom{to.Room(), fmt.Sprint("letters for ", to.ID()), coming})
		}
		return rooms
	}
	if way, ok := t.svc.DurableByName(letters.ID(), realm.LettersDurable); ok && way.Pending().Len() > 0 {
		_, bytes := letters.Size()
		coming = coming.plus(amount{way.Pending().Len(), bytes + way.Pending().Len()*letterHeaders})
	}
	named, known := c.letters[former]
	for _, to := range t.st.Discarding() {
		reached := func(name string) bool { return queueOf(name) == queueOf(to.Name()) } // it may have been declared again
		if to.ID() != d.ID() && (!known || slices.ContainsFunc(named, reached)) {
			rooms = append(rooms, letterRoom{to.Room(), inWords(to.Name(), true), coming})
		}
	}
	return rooms
}

// awaitLetters waits until the expired messages of a step have left their durables, so that the next look counts their letters.
// If they stay, these durables get no further ones. firsts has the first id of each post.
func (s *recoveryStep) awaitLetters(ctx context.Context, firsts []message.ID) error {
	if !slices.ContainsFunc(s.posts, func(p *recoveredPost) bool { return len(p.dying) > 0 }) {
		return nil
	}
	var staying []string
	for range letterLooks {
		staying = nil
		err := s.onStore(ctx, func(svc *service.Service, _ store.Store) {
			for i, p := range s.posts {
				for durable, at := range p.dying {
					if d, ok := svc.Durable(durable); ok && d.Pending().Contains(firsts[i]+message.ID(at)) {
						staying = append(staying, lettersInWords(d.Name(), s.virtual))
					}
				}
			}
		})
		if err != nil || len(staying) == 0 {
			return err
		}
		if !process.Pause(ctx, letterPause) {
			return context.Cause(ctx)
		}
	}
	for _, target := range staying {
		s.full[target], s.filled[target] = true, true
	}
	return nil
}
