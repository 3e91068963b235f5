package usertext

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// A promotion makes terms and revisions leap to the beginning of a range. People see the range and the place in it, as
// they see the epoch and the counter of a message id. The first range has plain numbers.
const (
	termBits     = 40 // as in cluster.EraOf
	revisionBits = 20 // as the ranges of promotions in package catalog
)

// Term returns a term of Raft as people see it: 7, or 2:1 in the era of promotion 2.
func Term(term uint64) string { return inRange(term, termBits) }

// Revision is a revision of the realm definition. It prints as people see it: 7, or 514:1 after a leap. A pointer is the value of a flag.
type Revision uint64

func (r Revision) String() string { return inRange(uint64(r), revisionBits) }

// Set reads what String writes, or the whole number that JSON has.
func (r *Revision) Set(text string) error {
	high, low, parted := strings.Cut(text, ":")
	if !parted {
		n, err := strconv.ParseUint(text, 0, 64)
		*r = Revision(n)
		return revisionError(err)
	}
	h, err1 := strconv.ParseUint(high, 10, 64-revisionBits)
	l, err2 := strconv.ParseUint(low, 10, revisionBits)
	*r = Revision(h<<revisionBits | l)
	return revisionError(errors.Join(err1, err2))
}

// Type lets a flag treat a whole number as other flags do.
func (*Revision) Type() string { return "uint64" }

func revisionError(err error) error {
	if err != nil {
		return errors.New("want a revision such as 7 or 514:1")
	}
	return nil
}

func inRange(n uint64, bits int) string {
	low := strconv.FormatUint(n&^(math.MaxUint64<<bits), 10)
	if n>>bits == 0 {
		return low
	}
	return strconv.FormatUint(n>>bits, 10) + ":" + low
}
