package routing

import (
	"math/bits"
	"strconv"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// A hash exchange gives each key to one target. All gateways must agree on it, whatever the order in which they have read the bindings.
//
// So it uses weighted rendezvous hashing, which has no state. Each target draws a number u in (0, 1] from the key and its own name.
// The lowest -log2(u) / weight wins. For example, a fourth queue takes a quarter of the keys, and no key moves between the other three.
//
// The draw must never change, or an upgrade would split a key between two queues. It uses only integers, because processors round differently.

// The arguments that say what a hash exchange takes in place of the routing key.
const (
	HashHeader   = "hash-header"
	HashProperty = "hash-property"
)

const (
	// MaxWeight keeps the product of a weight and a draw within 64 bits.
	MaxWeight = 1<<31 - 1
	// drawSteps is what one target counts in a Budget.
	drawSteps = 16
	// fractionBits is the precision of a logarithm.
	fractionBits = 24

	fnvOffset, fnvPrime = 14695981039346656037, 1099511628211
)

// Weight returns the weight in the key of a binding, or 0 if that is not a number from 1 to MaxWeight.
func Weight(key string) uint64 {
	n, err := strconv.ParseInt(key, 10, 64)
	if err != nil || n < 1 || n > MaxWeight {
		return 0
	}
	return uint64(n)
}

// rendezvous is the part of an exchange of the type Hash.
type rendezvous struct {
	header, property wire.Value // the arguments
	weights          map[Binding]uint64
	queueName        func(id string) string
}

// keyOf returns what the exchange hashes. Messages that lack it share one key.
func (h *rendezvous) keyOf(m *Message) string {
	if name, ok := h.header.Text(); ok {
		return m.Headers.Get(name).Plain().Raw
	}
	switch h.property.Raw {
	case "message_id":
		return m.Properties.MessageID
	case "correlation_id":
		return m.Properties.CorrelationID
	case "timestamp":
		return strconv.FormatUint(m.Properties.Timestamp, 10)
	}
	return m.Key
}

// match appends the target of a message, or all targets for one without properties.
func (h *rendezvous) match(dst []Target, m *Message, budget *Budget) []Target {
	if len(h.weights) == 0 || !budget.spend(drawSteps*len(h.weights)) {
		return dst
	}
	if m.Properties == nil {
		for b := range h.weights {
			dst = append(dst, b.Target)
		}
		return dst
	}
	key := h.keyOf(m)
	budget.spend((len(m.Headers) + len(key)) / bytesOfStep)
	seed := fnv1a(fnvOffset, key)
	var best candidate
	for b, weight := range h.weights {
		c := candidate{Target: b.Target, label: b.Target.Name, weight: weight}
		kind := "\x00x"
		if !c.Exchange {
			kind, c.label = "\x00q", h.queueName(c.Name)
		}
		c.draw = drawOf(fnv1a(fnv1a(seed, kind), c.label))
		if best.weight == 0 || c.beats(best) {
			best = c
		}
	}
	return append(dst, best.Target)
}

// candidate is a target with its draw for one key.
type candidate struct {
	Target
	label        string // the name that clients know
	draw, weight uint64
}

func (c candidate) beats(other candidate) bool {
	switch mine, theirs := c.draw*other.weight, other.draw*c.weight; {
	case mine != theirs:
		return mine < theirs
	case c.label != other.label:
		return c.label < other.label
	}
	return other.Exchange
}

func fnv1a(sum uint64, text string) uint64 {
	for i := range len(text) {
		sum = (sum ^ uint64(text[i])) * fnvPrime
	}
	return sum
}

// drawOf returns -log2(u) with fractionBits bits behind the point. u is the upper half of the mixed sum, made odd, over 2^32.
func drawOf(sum uint64) uint64 {
	sum = (sum ^ sum>>30) * 0xbf58476d1ce4e5b9 // the mixing steps of SplitMix64
	sum = (sum ^ sum>>27) * 0x94d049bb133111eb
	n := sum>>32 | 1
	log := uint64(bits.Len64(n) - 1)
	n <<= 31 - log // from 1 to below 2, with 31 bits behind the point
	for range fractionBits {
		n = n * n >> 31
		carry := n >> 32
		log, n = log<<1|carry, n>>carry
	}
	return 32<<fractionBits - log
}
