package admin

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// The keepalive waits for a frame that the server is slow to take. That wait must not stop the clock of a bubble.
func TestKeepaliveOfALoadWaitsForASlowFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sending, keepalives := false, 0
		s := &stateSender{again: make(chan struct{}), over: make(chan struct{})}
		s.open = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("state")), nil }
		s.send = func(m *perdurepb.LoadClusterRequest) error {
			if sending {
				t.Error("two frames at once")
			}
			if m.String() == "" {
				keepalives++
				return nil
			}
			sending = true
			time.Sleep(3 * alive / 2)
			sending = false
			return nil
		}
		close(s.again)
		s.run(t.Context(), &perdurepb.LoadOpen{}, func(err error) { t.Error(err) })
		if keepalives == 0 {
			t.Error("no keepalive was sent")
		}
	})
}
