package realm

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// didYouMean returns advice for an unknown word: the most similar candidate, or a
// list of all candidates. what is the plural name of the candidates, such as
// "stores".
func didYouMean(word, what string, candidates []string) fmt.Stringer {
	return suggestion{word, what, candidates}
}

// suggestion is advice that is computed only for the problems that are shown.
type suggestion struct {
	word, what string
	candidates []string
}

func (s suggestion) String() string {
	word, what := s.word, s.what
	candidates := slices.DeleteFunc(slices.Clone(s.candidates), func(c string) bool { return c == "" })
	slices.Sort(candidates)
	candidates = slices.Compact(candidates)
	if len(candidates) == 0 {
		return fmt.Sprintf("there are no %s, so define one or remove this", what)
	}
	best, distance := "", 1+min(max(2, utf8.RuneCountInString(word)/3), 5)
	word = strings.ToLower(word)
	for _, c := range candidates[:min(len(candidates), 1000)] {
		if max(len(word), len(c)) > 2*message.MaxNameLen {
			continue // no name is similar to it
		}
		if d := usertext.EditDistance(word, strings.ToLower(c), distance); d < distance {
			best, distance = c, d
		}
	}
	if best != "" {
		return fmt.Sprintf("did you mean %q?", best)
	}
	return fmt.Sprintf("%s are %s", what, list(candidates))
}

// listed is how many words a list shows.
const listed = 10

// list joins the first words into a readable list.
func list(words []string) string {
	shown := make([]string, 0, listed+1)
	for i, w := range words {
		if i == listed {
			shown = append(shown, "...")
			break
		}
		shown = append(shown, quote(w))
	}
	return strings.Join(shown, ", ")
}

// oneLine puts a text from elsewhere, such as a library's error, on one line.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s)
}
