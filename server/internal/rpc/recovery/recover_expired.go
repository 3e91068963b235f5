package recovery

import (
	"cmp"
	"context"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A step looks so often, with such pauses, whether its letters have arrived.
const letterLooks, letterPause = 500, 10 * time.Millisecond

// awaitLetters waits until the letters of a step have arrived, so that the next look counts them. If they are late,
// their sources get no further expired messages, and their queues no messages. firsts has the first id of each post.
func (s *recoveryStep) awaitLetters(ctx context.Context, firsts []message.ID) error {
	var targets []string
	var room letterRoom
	for _, p := range s.posts {
		for _, d := range p.dying {
			targets, room = withNames(targets, lettersInWords(d.present, s.virtual)), d.letterRooms[0]
			for i := 0; s.virtual && i < len(d.letterRooms); i++ {
				targets = withNames(targets, d.letterRooms[i].name)
			}
		}
	}
	if len(targets) == 0 {
		return nil
	}
	var last message.ID // in the store of letters, when all messages had left their durables
	for range letterLooks {
		arrived := false
		err := s.onStore(ctx, func(svc *service.Service, _ store.Store) {
			arrived = s.haveDied(svc, firsts)
			if letters, ok := svc.Store(room.way); ok && arrived {
				last = cmp.Or(last, letters.LastID())
				way, ok := svc.DurableByName(room.way, realm.LettersDurable)
				arrived = !ok || uint64(last) <= room.after || !way.Pending().Overlaps(message.ID(room.after)+1, last)
			}
		})
		if err != nil || arrived {
			return err
		}
		if !process.Pause(ctx, letterPause) {
			return context.Cause(ctx)
		}
	}
	for _, target := range targets {
		s.full[target], s.filled[target] = true, true
	}
	s.answer.Full = withNames(s.answer.Full, targets...)
	return nil
}

// haveDied reports whether the expired messages of a step have left their durables.
func (s *recoveryStep) haveDied(svc *service.Service, firsts []message.ID) bool {
	for i, p := range s.posts {
		for durable, m := range p.dying {
			if d, ok := svc.Durable(durable); ok && d.Pending().Contains(firsts[i]+message.ID(m.at)) {
				return false
			}
		}
	}
	return true
}
