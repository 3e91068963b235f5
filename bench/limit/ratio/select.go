package ratio

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Selection says which loads to measure. The zero value selects all.
type Selection struct{ choices [][]string }

// ParseSelection parses the value of -only: choices separated by commas. A choice
// consists of words joined by slashes, such as "publish", "publish/1024/sync" or
// "nats/drain", and selects the loads to which all of them apply. A word is a scenario,
// a size, a durability or a peer; known lists all valid words. The name of a scenario
// may have several words itself, such as everyday/16x16.
func ParseSelection(text string, known []string) (Selection, error) {
	var s Selection
	if text == "" {
		return s, nil
	}
	var valid []string
	for w := range strings.SplitSeq(strings.Join(known, "/"), "/") {
		if !slices.Contains(valid, w) {
			valid = append(valid, w)
		}
	}
	for choice := range strings.SplitSeq(text, ",") {
		words := strings.Split(choice, "/")
		for _, w := range words {
			if !slices.Contains(valid, w) {
				return Selection{}, fmt.Errorf("--only %s: there is no %q; there are: %s", text, w, strings.Join(valid, " "))
			}
		}
		s.choices = append(s.choices, words)
	}
	return s, nil
}

// Names reports whether a choice has a word.
func (s Selection) Names(word string) bool {
	return slices.ContainsFunc(s.choices, func(words []string) bool { return slices.Contains(words, word) })
}

// Wants reports whether a load against a peer is selected.
func (s Selection) Wants(l Load, peer string) bool {
	if len(s.choices) == 0 {
		return true
	}
	is := append(strings.Split(l.Scenario, "/"), strconv.Itoa(l.Size), l.Durability, peer)
	return slices.ContainsFunc(s.choices, func(words []string) bool {
		for _, w := range words {
			if !slices.Contains(is, w) {
				return false
			}
		}
		return true
	})
}
