package client

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/perdure/perdure/message"
)

func TestSubjectTableAgreesWithPatterns(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		patterns := rapid.SliceOfN(rapid.StringMatching(`([ab*]\.){0,2}[ab*>]`), 0, 6).Draw(t, "patterns")
		subject := strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 1, 4).Draw(t, "parts"), ".")
		var table subjectTable
		for _, p := range patterns {
			table.add(p, []string{p})
		}
		table.mu.since = table.mu.since.AddDate(1, 0, 0) // it must not expire on a slow machine
		matches := func(p string) bool { return message.MatchSubject(p, subject) }
		if found := table.find(subject); found == "" && slices.ContainsFunc(patterns, matches) || found != "" && !matches(found) {
			t.Fatalf("the table finds %q", found)
		}
	})
}
