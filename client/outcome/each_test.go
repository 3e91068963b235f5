package outcome

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
)

// answer is a message whose outcome is known after a while.
type answer time.Duration

func (a answer) Wait(ctx context.Context) (client.Receipt, error) {
	select {
	case <-time.After(time.Duration(a)):
		return client.Receipt{Confirmed: true}, nil
	case <-ctx.Done():
		return client.Receipt{}, context.Cause(ctx)
	}
}

func TestEach(t *testing.T) {
	interrupted := errors.New("interrupted")
	for _, tc := range []struct {
		name      string
		interrupt time.Duration // 0: never
		timeout   time.Duration
		answers   []answer
		want      []error
		took      time.Duration
	}{
		{"all are known", 0, 5 * time.Second, []answer{1, 2, 3}, []error{nil, nil, nil}, 6},
		{"one takes too long", 0, 5 * time.Second, []answer{answer(time.Hour), 0}, []error{context.DeadlineExceeded, nil}, 6 * time.Second},
		{"there is no limit", 0, 0, []answer{answer(time.Hour)}, []error{nil}, time.Hour},
		{"interrupted, answered soon", time.Minute, 0, []answer{answer(time.Minute + time.Millisecond)}, []error{nil}, time.Minute + time.Millisecond},
		{"interrupted, not answered", time.Minute, time.Hour, []answer{answer(time.Hour), answer(time.Hour)}, []error{interrupted, interrupted}, time.Minute + time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, interrupt := context.WithCancelCause(t.Context())
				defer interrupt(nil)
				if tc.interrupt > 0 {
					time.AfterFunc(tc.interrupt, func() { interrupt(interrupted) })
				}
				sent := make(chan answer, len(tc.answers))
				for _, a := range tc.answers {
					sent <- a
				}
				close(sent)
				began, n := time.Now(), 0
				Each(ctx, sent, tc.timeout, func(a answer, r client.Receipt, err error) {
					if a != tc.answers[n] || !errors.Is(err, tc.want[n]) || r.Confirmed != (err == nil) {
						t.Errorf("outcome %d: %+v, %v; want %v", n, r, err, tc.want[n])
					}
					n++
				})
				if n != len(tc.answers) || time.Since(began) != tc.took {
					t.Errorf("%d outcomes after %v, want %d after %v", n, time.Since(began), len(tc.answers), tc.took)
				}
			})
		})
	}
}
