package message

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// hollowSample returns a batch of n messages. Each has its position in its body.
func hollowSample(t *testing.T, rnd *rand.Rand, n int, opts Options) []byte {
	var b Builder
	parts := rnd.IntN(3)
	for i := range n {
		m := Message{Body: fmt.Appendf(bytes.Repeat([]byte{'x'}, rnd.IntN(100)), "<%d>", i)}
		if rnd.IntN(2) < parts {
			m.Key, m.TTL = fmt.Sprint("key", i), time.Duration(rnd.IntN(3))*time.Hour
			m.Headers = []Header{{Name: "traceparent", Value: fmt.Sprint(rnd.Uint64())}}
			m.SetInt(fmt.Sprint("field", i%3), int64(i))
		}
		if err := b.Add(&m); err != nil {
			t.Fatal(err)
		}
	}
	return b.AppendTo(nil, opts)
}

func TestHollowKeepsSelectedMessagesInPlace(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		n, opts := 1+rnd.IntN(1<<rnd.IntN(9)), Options{Head: Compression(round % 3), Body: Compression(round / 3 % 3)}
		data := hollowSample(t, rnd, n, opts)
		sel := rnd.Perm(n)[:1+rnd.IntN(1+(n-1)>>rnd.IntN(6))]
		slices.Sort(sel)
		want, _ := AppendSelection(nil, data, sel)
		for i, shrink := range []func(dst, data []byte, sel []int) ([]byte, error){AppendHollow, AppendBlanked} {
			out, err := shrink([]byte("front"), data, sel)
			if err != nil {
				t.Fatal(err)
			}
			out = out[len("front"):]
			b, err := ParseBatch(out)
			if err = errors.Join(err, b.Validate(0)); err != nil || b.Count() != n {
				t.Fatalf("round %d: %d of %d messages: %v", round, b.Count(), n, err)
			}
			if got, _ := AppendSelection(nil, out, sel); len(sel) < n && !bytes.Equal(got, want) {
				t.Fatalf("round %d: the selected messages have changed", round)
			}
			if blanked := i == 1; blanked && len(out) != len(data) {
				t.Fatalf("round %d: %d bytes became %d", round, len(data), len(out))
			} else if blanked && opts != (Options{}) {
				continue // the selected messages may not fit
			}
			for at := range n {
				m, err := b.Message(at)
				if empty := m.opaque() && len(bytes.Trim(m.Body, "\x00")) == 0; err != nil || empty == slices.Contains(sel, at) {
					t.Fatalf("round %d: message %d is %+v: %v", round, at, m, err)
				}
			}
		}
	}
}

func TestHollowIsSmallAndRefusesDamage(t *testing.T) {
	data := hollowSample(t, rand.New(rand.NewPCG(1, 2)), 5000, Options{})
	if out, err := AppendHollow(nil, data, []int{2500}); err != nil || len(out) > 400 {
		t.Errorf("one of 5000 messages takes %d bytes: %v", len(out), err)
	}
	data[len(data)-1]++
	if _, err := AppendHollow(nil, data, []int{2500}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a damaged batch: %v", err)
	}
}
