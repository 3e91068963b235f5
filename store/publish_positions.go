package store

import "math/bits"

// positions is a set of messages of one batch. It takes 16 bytes for each 64 positions that have one of them.
// A list would take 650 MB if 5,000 durables want the 16,384 messages of a batch.
type positions struct {
	words []positionWord // ascending
	count int
}

type positionWord struct {
	number int // position/64
	bits   uint64
}

// keptWords is how many words an empty set keeps for the next batch.
const keptWords = 256

// add adds a position that is above all others.
func (p *positions) add(at int) {
	if n := len(p.words); n == 0 || p.words[n-1].number != at/64 {
		p.words = append(p.words, positionWord{number: at / 64})
	}
	p.words[len(p.words)-1].bits |= 1 << (at % 64)
	p.count++
}

func (p *positions) clear() {
	if p.words, p.count = p.words[:0], 0; cap(p.words) > keptWords {
		p.words = nil
	}
}

// appendPositions appends first plus each position, ascending.
func appendPositions[T ~int | ~uint64](dst []T, p *positions, first T) []T {
	for _, w := range p.words {
		for rest := w.bits; rest != 0; rest &= rest - 1 {
			dst = append(dst, first+T(w.number*64+bits.TrailingZeros64(rest)))
		}
	}
	return dst
}
