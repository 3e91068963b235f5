package messagecmd

import (
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

func TestRefillRevivesNothing(t *testing.T) {
	r := &refill{durable: &client.DurableInfo{Rules: client.Rules{MessageTTL: 9 * time.Hour}}}
	for age, ttl := range map[time.Duration]time.Duration{10: 0, 3: 2, 1: 5} {
		saved := &portable.Record{Stamp: time.Now().Add(-age * time.Hour), Message: &message.Message{TTL: ttl * time.Hour}}
		if err := r.add(t.Context(), saved, 1); err != nil {
			t.Fatal(err)
		}
	}
	if r.result.Expired != 2 || len(r.batch) != 1 || r.batch[0].Message.TTL > 4*time.Hour {
		t.Errorf("%d have expired, and %d remain", r.result.Expired, len(r.batch))
	}
}

func TestRefillBringsWhatIsDue(t *testing.T) {
	r := &refill{durable: &client.DurableInfo{Rules: client.Rules{MessageTTL: time.Hour, DeadLetterExpired: true}}}
	err := r.add(t.Context(), &portable.Record{Stamp: time.Now().Add(-2 * time.Hour), Message: &message.Message{}}, 1)
	if err != nil || len(r.batch) != 1 || r.batch[0].Born > -int64(time.Hour) {
		t.Errorf("the batch is %+v: %v", r.batch, err)
	}
}
