package usertext

import (
	"math/big"

	"github.com/dustin/go-humanize"
)

// Grouped writes a number with a comma between thousands.
func Grouped[T ~int | ~int64 | ~uint64](n T) string {
	if n > 0 {
		return humanize.BigComma(new(big.Int).SetUint64(uint64(n))) // it may exceed an int64
	}
	return humanize.Comma(int64(n))
}

// Count writes a number of things, such as "no messages", "1 message" and "2,000 messages".
func Count[T ~int | ~uint64](n T, noun string) string {
	if n == 0 {
		return "no " + Plural(n, noun)
	}
	return Grouped(n) + " " + Plural(n, noun)
}

// Plural returns the noun as it follows the number n.
func Plural[T ~int | ~uint64](n T, noun string) string {
	if n == 1 {
		return noun
	}
	return noun + "s"
}
