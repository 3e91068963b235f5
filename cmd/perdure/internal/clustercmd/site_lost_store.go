package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// The command gathers so many messages, or so many bytes of bodies, for one call.
const recoverMessages, recoverBytes = 4096, 1 << 20

// longestWait bounds one call, in which the client may wait for disk space or memory. Meanwhile the command reads no lost messages,
// and after a minute the server ends their stream.
const longestWait = 40 * time.Second

// recoverer is the part of client.Admin that a recovery uses.
type recoverer interface {
	LostMessages(context.Context, admin.LostQuery, func(*client.LostMessage) error) (*admin.LostReport, error)
	Recover(context.Context, *client.Recovery, []*client.LostMessage) error
}

// run reads the lost messages once, and gives them to their stores. It returns why some may be left. A store that refuses holds up no other.
func (r *SiteRecovery) run(ctx context.Context, admin recoverer, q admin.LostQuery) (left []string, err error) {
	var waiting []*client.LostMessage
	size, refused := 0, map[string]string{}
	flush := func() (err error) {
		lost := waiting
		waiting, size = nil, 0
		if len(lost) > 0 && refused[lost[0].Store] == "" {
			refused[lost[0].Store], err = r.store(lost[0].Store).take(ctx, admin, lost)
		}
		return err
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
	left = report.Warnings
	for _, s := range r.Stores {
		if why := refused[s.Store]; why != "" {
			left = append(left, why)
		}
		left = append(left, s.left()...)
	}
	return left, nil
}

// take gives the store some lost messages. refusal says why the whole store takes no more.
func (s *StoreRecovery) take(ctx context.Context, admin recoverer, lost []*client.LostMessage) (refusal string, err error) {
	call, cancel := context.WithTimeout(ctx, longestWait)
	defer cancel()
	done := &client.Recovery{Store: s.Store, Recovered: s.Recovered}
	err = admin.Recover(call, done, lost)
	s.Recovered = done.Recovered
	switch {
	case err != nil && call.Err() != nil && ctx.Err() == nil:
		return "store " + s.Store + " has not taken the other messages in time; see perdure status, make room if it is full, and repeat the command", nil
	case errors.Is(err, client.ErrNoSuchStore):
		s.Add(&client.Recovered{Unwanted: len(lost), Missing: []string{"its definition"}})
		return "", nil
	case errors.Is(err, client.ErrStoreFull), errors.Is(err, client.ErrReadOnly):
		return cli.Describe(err).Message, nil
	}
	return "", err
}

// left describes the messages that targets of the store still lack.
func (s *StoreRecovery) left() (texts []string) {
	if s.Unwanted > 0 {
		texts = append(texts, fmt.Sprintf("store %s has not taken %s, because it lacks %s; add that, and repeat the command, "+
			"or give it up with --store %[1]s --without NAME",
			s.Store, cli.CountOf(s.Unwanted, "message"), strings.Join(s.Missing, ", ")))
	}
	if s.NoRoom > 0 {
		texts = append(texts, fmt.Sprintf("store %s has refused %s for %s; repeat the command when these can take them, "+
			"or give them up with --store %[1]s --without NAME",
			s.Store, cli.CountOf(s.NoRoom, "message"), strings.Join(s.Full, ", and for ")))
	}
	return texts
}
