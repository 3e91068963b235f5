//go:build integration

package integration

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// readCalls returns how many system calls of this process have read something.
func readCalls(t *testing.T) (n int) {
	_, rest, _ := strings.Cut(string(must(os.ReadFile("/proc/self/io"))), "syscr:")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// The map does not fit into the cache of values, and its keys were written in random order.
// The test is not parallel, because it counts the reads of the whole process.
func TestRangeOfALargeMapTakesFewReads(t *testing.T) {
	testtier.Long(t)
	testnet.Bubble(t, func(t *testing.T) {
		const keys = 60_000
		r := newLostRig(t, 1)
		m := must(r.c.Map(r.ctx, "table", "m"))
		random := rand.New(rand.NewPCG(1, 2))
		rounds := make([]int, keys) // in which each key was set last
		key := func(i int) string { return fmt.Sprintf("%06d", i) }
		value := func(i, round int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%06d %d", i, round), 128) }
		put := func(round, n int) {
			var list []*message.Message
			for _, i := range random.Perm(keys)[:n] {
				rounds[i] = round
				if list = append(list, &message.Message{Key: key(i), Body: value(i, round)}); len(list) == 250 {
					r.check(m.PutMessages(r.ctx, list...))
					list = nil
				}
			}
		}
		scan := func(each func(i int)) {
			want, i := append([]int(nil), rounds...), 0
			for e, err := range m.Range(r.ctx, "") {
				if r.check(err); e.Key != key(i) || !bytes.Equal(e.Value, value(i, want[i])) {
					t.Fatalf("key %d is %s with %.8s, want round %d", i, e.Key, e.Value, want[i])
				}
				each(i)
				i++
			}
			if i != keys {
				t.Fatalf("the range has %d keys", i)
			}
		}
		put(0, keys)
		for range 3 { // the third range fails if the others keep the memory that they borrow
			before := readCalls(t)
			scan(func(int) {})
			n := readCalls(t) - before
			if t.Logf("%d reads", n); n > keys/4 {
				t.Errorf("%d keys took %d reads", keys, n)
			}
		}
		scan(func(i int) { // a range that looks ahead keeps its moment
			if i == 0 {
				put(1, keys/2)
			}
		})
		scan(func(int) {})
	})
}
