package usertext

import (
	"strings"
	"unicode/utf8"

	"github.com/hbollon/go-edlib"
)

// longestWord bounds the words that EditDistance compares, because its time is the product of their lengths.
const longestWord = 256

// EditDistance counts the insertions, deletions, substitutions and exchanges of neighbours that turn a into b.
// It returns bound if there are that many or more.
func EditDistance(a, b string, bound int) int {
	m, n := utf8.RuneCountInString(a), utf8.RuneCountInString(b)
	if max(m-n, n-m) >= bound || m > longestWord {
		return bound
	}
	return min(edlib.OSADamerauLevenshteinDistance(a, b), bound)
}

// mostTypos is how many typing errors a word may have for [Nearest] to recognise it.
const mostTypos = 2

// Nearest returns the name that a user has probably mistyped as word, or "" if none of
// the names is similar. It ignores case.
func Nearest(word string, names []string) string {
	best, fewest := "", min(mostTypos+1, len(word))
	for _, name := range names {
		if n := EditDistance(strings.ToLower(word), strings.ToLower(name), fewest); n < fewest {
			best, fewest = name, n
		}
	}
	return best
}
