package clustercmd

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// unevenStores have lost one message each. Their names say how they take it.
type unevenStores struct{ t *testing.T }

func (s unevenStores) LostMessages(_ context.Context, q client.LostQuery, each func(*client.LostMessage) error) (*client.LostReport, error) {
	for _, name := range []string{"slow", "no-disk", "silent", "well"} {
		if q.Store != "" && q.Store != name {
			continue
		}
		began := time.Now()
		if err := each(&client.LostMessage{Store: name, Message: &message.Message{}}); err != nil {
			return nil, err
		}
		if time.Since(began) >= time.Minute {
			s.t.Error("a server would have ended the stream")
		}
	}
	return &client.LostReport{}, nil
}

func (unevenStores) Recover(ctx context.Context, r *client.Recovery, _ []*client.LostMessage) error {
	switch {
	case r.Store == "well":
		r.Stored++
	case r.Store == "no-disk":
		return client.ErrStoreFull
	case r.Store == "slow" && r.Patience == 0:
		r.NoRoom++
	default:
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestRecoveryWaitsForNoStoreForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r SiteRecovery
		left, err := r.run(t.Context(), unevenStores{t}, client.LostQuery{}, time.Hour)
		if err != nil || len(left) != 4 || r.store("slow").NoRoom != 1 || r.store("well").Stored != 1 {
			t.Errorf("%v; left: %q; %+v", err, left, r.store("well"))
		}
	})
}

// twoPasses has lost two messages. In the first pass, one lacks room and one its durable, and then the time may end.
type twoPasses struct {
	slow   bool
	second error
}

func (twoPasses) LostMessages(_ context.Context, _ client.LostQuery, each func(*client.LostMessage) error) (*client.LostReport, error) {
	l := &client.LostMessage{Store: "work", Message: &message.Message{}}
	return &client.LostReport{}, errors.Join(each(l), each(l))
}

func (s twoPasses) Recover(ctx context.Context, r *client.Recovery, _ []*client.LostMessage) error {
	if r.Patience > 0 {
		return s.second
	}
	r.Add(&client.Recovered{NoRoom: 1, Full: []string{"durable few"}, Unwanted: 1, Missing: []string{"durable gone"}})
	if s.slow {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestRecoveryReportsItsLastWholePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, refusal := range []error{client.ErrReadOnly, client.ErrStoreFull} {
			left, err := new(SiteRecovery).run(t.Context(), twoPasses{second: refusal}, client.LostQuery{}, time.Hour)
			if text := strings.Join(left, "\n"); err != nil || !strings.Contains(text, "durable few") || !strings.Contains(text, "durable gone") {
				t.Errorf("after %v: %v; left: %q", refusal, err, left)
			}
		}
		if left, err := new(SiteRecovery).run(t.Context(), twoPasses{slow: true}, client.LostQuery{}, time.Hour); err != nil || len(left) > 0 {
			t.Errorf("after a slow first pass: %v; left: %q", err, left)
		}
	})
}
