package backups

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/backup/internal/bucket"
	"github.com/perdure/perdure/internal/testnet"
)

func TestPatience(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		store := imitate(t)
		p := store.open(t)
		for way, says := range map[string]string{"503": "SlowDown", "silence": "silent"} {
			for _, patience := range []time.Duration{5 * time.Second, Patience} {
				var told error
				p.SetPatience(patience, func(cause error) { told = cause })
				store.set(func(*http.Request) string { return way })
				began := time.Now()
				_, err := p.Choose(t.Context())
				if over := time.Since(began) - patience; !errors.Is(err, bucket.ErrAway) || over < 0 || over > 2*time.Second || !strings.Contains(fmt.Sprint(told), says) {
					t.Errorf("%s ends %v after %v with %v, and the caller has heard %v", way, over, patience, err, told)
				}
			}
		}
	})
}
