package routing

import (
	"hash/fnv"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// frozenWinner states the choice a second time, with floating-point numbers. Never change it: servers of all releases must agree.
func frozenWinner(key string, weights map[string]int) (winner string) {
	least := math.Inf(1)
	for name, weight := range weights {
		h := fnv.New64a()
		_, _ = h.Write([]byte(key + "\x00q" + name)) // it never fails
		n := h.Sum64()
		n = (n ^ n>>30) * 0xbf58476d1ce4e5b9
		n = (n ^ n>>27) * 0x94d049bb133111eb
		if score := -math.Log2(float64(n>>32|1)/(1<<32)) / float64(weight); score < least {
			winner, least = name, score
		}
	}
	return winner
}

func TestHashIsFrozenAndFollowsWeights(t *testing.T) {
	var r Router
	r.Declare("x", Hash, "")
	r.Configure("x", "", strings.ToLower)
	weights := map[string]int{"a": 1, "b": 2, "c": 5}
	for name, weight := range weights {
		r.Bind(Binding{Source: "x", Key: strconv.Itoa(weight), Target: Target{Name: strings.ToUpper(name)}})
	}
	if got := r.Route(nil, "x", []string{"k"}, ""); !slices.Equal(got, []string{"A", "B", "C"}) {
		t.Errorf("a message can reach %v", got)
	}
	winner := func(key string) string {
		return strings.ToLower(strings.Join(r.Follow(nil, "x", []string{key}, &Message{Key: key, Properties: new(wire.Properties)}).Queues, " "))
	}
	counts, fourth := map[string]int{}, Binding{Source: "x", Key: "3", Target: Target{Name: "D"}}
	for i := range 8000 {
		key := strconv.Itoa(i)
		got := winner(key)
		counts[got]++
		if want := frozenWinner(key, weights); got != want {
			t.Fatalf("key %s goes to %q, want %q", key, got, want)
		}
		r.Bind(fourth)
		if now := winner(key); now != got && now != "d" {
			t.Fatalf("a new queue moves key %s from %s to %s", key, got, now)
		}
		r.Unbind(fourth)
	}
	for name, weight := range weights {
		if off := counts[name] - 1000*weight; off < -200 || off > 200 {
			t.Errorf("queue %s has the weight %d of 8, and %d of 8,000 keys", name, weight, counts[name])
		}
	}
}
