package clustercmd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// unevenStores have lost one message each. Their names say how they take it.
type unevenStores struct{ t *testing.T }

func (s unevenStores) LostMessages(_ context.Context, q admin.LostQuery, each func(*client.LostMessage) error) (*admin.LostReport, error) {
	for _, name := range []string{"full", "no-disk", "silent", "well"} {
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
	return &admin.LostReport{}, nil
}

func (unevenStores) Recover(ctx context.Context, r *client.Recovery, _ []*client.LostMessage) error {
	switch {
	case r.Store == "well":
		r.Stored++
	case r.Store == "no-disk":
		return client.ErrStoreFull
	case r.Store == "full":
		r.NoRoom++
	default:
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestRecoveryWaitsForNoStoreForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r SiteRecovery
		left, err := r.run(t.Context(), unevenStores{t}, admin.LostQuery{})
		if err != nil || len(left) != 3 || r.store("full").NoRoom != 1 || r.store("well").Stored != 1 {
			t.Errorf("%v; left: %q; %+v", err, left, r.store("well"))
		}
	})
}
