package chaos

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
)

func TestChecksOfDefaults(t *testing.T) {
	// ends publishes two messages, of which the second stays pending. fate returns the letters that the first one leaves.
	ends := func(outcome error, fate func(*deposits, stored) []stored) func(*scene) {
		return func(s *scene) {
			d := newDeposits(s.run, "store")
			oldest, newest := d.begin(s.life, "usual"), d.begin(s.life, "usual")
			_ = d.end(oldest, 0, outcome) // returns the outcome
			_ = d.end(newest, 0, nil)
			letters := fate(d, stored{body: string(oldest.Body)})
			d.judge(&audit{run: s.run, before: time.Now().Add(time.Second)}, []stored{{body: string(newest.Body)}}, letters)
		}
	}
	vanishes := func(*deposits, stored) []stored { return nil }
	dies := func(_ *deposits, m stored) []stored { return []stored{m} }
	finishes := func(d *deposits, m stored) []stored {
		d.release(m.body)
		return nil
	}
	playScenes(t, []script{
		{"a message is acknowledged", "", ends(nil, finishes)},
		{"a message is a dead letter", "", ends(nil, dies)},
		{"a limit refuses a message", "", ends(client.ErrStoreFull, vanishes)},
		{"a limit drops the oldest message", noSilentLoss, ends(nil, vanishes)},
		{"a refused message is a dead letter", notInvented, ends(client.ErrStoreFull, dies)},
		{"a map has its value", "", func(s *scene) { judgeOwnValue(s.run, "stock", []byte("stock")) }},
		{"a map has the value of another", noSilentLoss, func(s *scene) { judgeOwnValue(s.run, "stock", []byte("price")) }},
	})
}
