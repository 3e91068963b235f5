package client

import (
	"context"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// The pause between two tries of a recovery that waits for room doubles from firstRoomPause to lastRoomPause.
const firstRoomPause, lastRoomPause = 100 * time.Millisecond, time.Second

// Recovery gives one store its lost messages, in several calls of [Admin.Recover]. A target that has stayed full gets none of the
// later messages, so the next Recovery brings them in their order. One goroutine owns it.
type Recovery struct {
	Store string
	// Patience is how long it waits without progress for a full store or a durable that refuses. It never waits
	// for one that discards: to keep that at its limit would let each publish delete a message.
	Patience time.Duration
	Recovered

	waited time.Duration // since the last progress
}

// Recover is RecoverMessages, but it counts the messages for full targets in r, and continues with the others.
func (a *Admin) Recover(ctx context.Context, r *Recovery, lost []*LostMessage) error {
	for len(lost) > 0 {
		request, err := recoverRequest(r.Store, lost)
		if err != nil {
			return err
		}
		if err := a.recoverPatiently(ctx, r, request); err != nil {
			return err
		}
		lost = lost[len(request.Messages)+len(request.Deletions):]
	}
	return nil
}

func (a *Admin) recoverPatiently(ctx context.Context, r *Recovery, request *perdurepb.RecoverMessagesRequest) error {
	unstored := uint64(len(request.Messages)) // a message that its durables get in several tries counts once
	pause := firstRoomPause
	for first := true; ; first = false {
		request.CountFull, request.Full = true, r.Full
		got, err := ask(ctx, a.c.router, "recover messages", repeats, rpc(perdurepb.AdminClient.RecoverMessages, request))
		if err != nil {
			return err
		}
		if got.Stored > 0 && !first {
			r.waited, pause = 0, max(pause/4, firstRoomPause)
		}
		got.Stored = min(got.Stored, unstored)
		unstored -= got.Stored
		if r.waited >= r.Patience || !slices.ContainsFunc(got.Refusing, func(target string) bool { return !slices.Contains(r.Full, target) }) {
			r.Add(recoveredOf(got))
			return nil
		}
		r.Add(&Recovered{Stored: int(got.Stored), Deleted: int(got.Deleted), FirstID: message.ID(got.FirstId), LastID: message.ID(got.LastId), Full: got.Full})
		select {
		case <-time.After(pause):
			r.waited += pause
			pause = min(2*pause, lastRoomPause)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
