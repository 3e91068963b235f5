package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// The command gathers so many messages, or so many bytes of bodies, for one call.
const recoverMessages, recoverBytes = 4096, 1 << 20

// longestWait bounds one call that waits for room. Meanwhile the command reads no lost messages, and after a minute the server ends their stream.
const longestWait = 40 * time.Second

// recoverer is the part of client.Admin that a recovery uses.
type recoverer interface {
	LostMessages(context.Context, client.LostQuery, func(*client.LostMessage) error) (*client.LostReport, error)
	Recover(context.Context, *client.Recovery, []*client.LostMessage) error
}

// run stores the lost messages, and returns why some may be left. It waits for room only when all other targets have their messages.
func (r *SiteRecovery) run(ctx context.Context, admin recoverer, q client.LostQuery, patience time.Duration) (left []string, err error) {
	refused := map[string]string{}
	if left, err = r.pass(ctx, admin, q, 0, refused); err != nil {
		return nil, err
	}
	for _, s := range r.Stores {
		if s.NoRoom > 0 {
			q.Store = s.Store
			first := s.Recovered
			delete(refused, s.Store)
			more, err := r.pass(ctx, admin, q, patience, refused)
			if err != nil {
				return nil, err
			}
			if refused[s.Store] != "" { // that pass has not counted to the end
				s.Unwanted, s.Missing, s.Full = first.Unwanted, first.Missing, first.Full
				s.NoRoom = max(1, first.NoRoom-(s.Stored-first.Stored))
			}
			left = withNames(withNames(nil, left), more)
			s.Stored = min(s.Stored, s.Messages) // both passes may have served durables of one message
		}
	}
	for _, s := range r.Stores {
		if why := refused[s.Store]; why != "" {
			left = append(left, why)
		}
		if s.Unwanted > 0 {
			left = append(left, fmt.Sprintf("store %s has not taken %s, because it lacks %s; add that, and repeat the command, "+
				"or give it up with --store %[1]s --without NAME",
				s.Store, cli.CountOf(s.Unwanted, "message"), strings.Join(s.Missing, ", ")))
		}
		if s.NoRoom > 0 {
			left = append(left, fmt.Sprintf("store %s has no room for %s in %s; make room, "+
				"and repeat the command, or give them up with --store %[1]s --without NAME",
				s.Store, cli.CountOf(s.NoRoom, "message"), strings.Join(s.Full, ", ")))
		}
	}
	return left, nil
}

func tooSlow(store string) string {
	return "store " + store + " has not taken the other messages in time; see perdure status, make room if it is full, and repeat the command"
}

// pass reads the lost messages once, and gives them to their stores. A store that refuses holds up no other, and refused gets its reason.
func (r *SiteRecovery) pass(ctx context.Context, admin recoverer, q client.LostQuery, patience time.Duration, refused map[string]string,
) (warnings []string, err error) {
	var waiting []*client.LostMessage
	size, of := 0, map[string]*client.Recovery{}
	for _, s := range r.Stores {
		if q.Store == "" || q.Store == s.Store { // this pass counts again what is left
			s.Unwanted, s.Missing, s.NoRoom, s.Full = 0, nil, 0, nil
		}
	}
	flush := func() error {
		lost := waiting
		waiting, size = nil, 0
		if len(lost) == 0 || refused[lost[0].Store] != "" {
			return nil
		}
		s := r.store(lost[0].Store)
		if of[s.Store] == nil {
			of[s.Store] = &client.Recovery{Store: s.Store, Patience: patience, Recovered: s.Recovered}
		}
		call, cancel := context.WithTimeout(ctx, longestWait) // the client also waits for disk space and memory
		defer cancel()
		err := admin.Recover(call, of[s.Store], lost)
		switch {
		case err != nil && call.Err() != nil && ctx.Err() == nil:
			refused[s.Store] = tooSlow(s.Store)
		case errors.Is(err, client.ErrNoSuchStore):
			of[s.Store].Add(&client.Recovered{Unwanted: len(lost), Missing: []string{"its definition"}})
		case errors.Is(err, client.ErrStoreFull), errors.Is(err, client.ErrReadOnly):
			refused[s.Store] = cli.Describe(err).Message
		case err != nil:
			return err
		}
		s.Recovered = of[s.Store].Recovered
		return nil
	}
	report, err := admin.LostMessages(ctx, q, func(l *client.LostMessage) error {
		if len(waiting) > 0 && (waiting[0].Store != l.Store || len(waiting) == recoverMessages || size >= recoverBytes) {
			if err := flush(); err != nil {
				return err
			}
		}
		waiting, size = append(waiting, l), size+len(l.Message.Body)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := flush(); err != nil {
		return nil, err
	}
	return report.Warnings, nil
}
