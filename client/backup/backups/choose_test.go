//go:build integration

package backups

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

func TestNewerMessagesAreNotPassedOver(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		p, c := start(t)
		ctx := t.Context()
		older := must(p.Add(ctx, c, 0)).Dir
		must(c.Publish(ctx, "a", &message.Message{Body: []byte("one")}))
		time.Sleep(5 * time.Second) // it crosses the link
		newer := must(p.Add(ctx, c, 0)).Dir
		must(0, os.Remove(filepath.Join(newer, "b.state")))
		if _, err := p.Choose(ctx); !errors.As(err, new(*UndecidedError)) {
			t.Errorf("with a damaged state: %v", err)
		}

		b := must(p.Newest(ctx))
		must(0, b.Verify(ctx))
		if len(b.Mixed) != 2 || b.Mixed[0].In.Dir != newer || b.Mixed[1].In.Dir != older || len(b.Manifest.LinkGaps) != 1 {
			t.Errorf("the copies are %+v, with the gaps %q", b.Mixed, b.Manifest.Gaps())
		}
		fresh := apitest.Start(t, 1, "")[0].Connect()
		must(b.Restore(ctx, fresh))
		if got := must(fresh.Admin().Durable(ctx, "a", "d")).Pending; got != 1 {
			t.Errorf("%d messages are restored", got)
		}

		must(0, os.Truncate(filepath.Join(newer, manifestName), 9))
		if _, err := p.Choose(ctx); !errors.As(err, new(*UndecidedError)) {
			t.Errorf("with a damaged manifest: %v", err)
		}
	})
}
