package streaming

import (
	"testing"
	"testing/synctest"
	"time"
)

// The server checks for silence just when it begins to send a heartbeat. That the
// heartbeat is not sent yet does not show that the client does not read.
func TestASendThatHasJustBegunIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewLiveness(time.Second, 5*time.Second)
		p.full.Store(true)
		time.Sleep(time.Minute)
		err := p.send(func() error {
			if got := p.silence(); got != 0 {
				t.Errorf("silent for %v when the send began", got)
			}
			time.Sleep(2 * time.Second)
			if got := p.silence(); got != 2*time.Second {
				t.Errorf("silent for %v after 2 s of waiting for the client", got)
			}
			return nil
		})
		if got := p.silence(); err != nil || got != 0 {
			t.Errorf("silent for %v, %v", got, err)
		}
	})
}
