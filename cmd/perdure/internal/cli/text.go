package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// CountOf formats a number with a noun, such as "1 message" and "2 messages".
func CountOf[T ~int | ~uint64](n T, noun string) string { return usertext.Count(n, noun) }

// ShellQuote quotes a text if a shell would not read it as one word.
func ShellQuote(text string) string { return usertext.ShellQuote(text) }

// Cell formats a text for a table. It shows an unknown text, which is empty, as a dash.
func Cell(text string) string { return usertext.Cell(text) }

// RedirectHint returns the end of an error about an unknown format s. If s looks like the name of
// a file, the text says how to write the output to that file.
func RedirectHint(s string) string {
	if !strings.ContainsAny(s, "./") {
		return ""
	}
	return "; to write to a file, end the command with > " + ShellQuote(s)
}

// BytesText formats a number of bytes with a binary unit, such as 1.5 KiB.
func BytesText(n uint64) string { return usertext.Bytes(n) }

// Grouped formats a number with a comma between thousands.
func Grouped[T ~int | ~int64 | ~uint64](n T) string { return usertext.Grouped(n) }

// RateText formats a number of events per second. A slow rate keeps a decimal, so that it does not
// look like none.
func RateText(rate float64) string {
	if rate > 0 && rate < 9.95 {
		return fmt.Sprintf("%.1f", max(rate, 0.1))
	}
	return Grouped(uint64(rate + 0.5))
}

// BriefTime formats a duration with its two largest units, such as 45s, 3m05s and 2d04h.
func BriefTime(d time.Duration) string {
	s := int64(max(d, 0) / time.Second)
	switch {
	case s < 60:
		return fmt.Sprintf("%ds", s)
	case s < 3600:
		return fmt.Sprintf("%dm%02ds", s/60, s%60)
	case s < 24*3600:
		return fmt.Sprintf("%dh%02dm", s/3600, s/60%60)
	}
	return fmt.Sprintf("%dd%02dh", s/(24*3600), s/3600%24)
}

// AgeText formats the age of a message in seconds. 0 means that there is no message.
func AgeText(seconds float64) string {
	if seconds == 0 {
		return "-"
	}
	return BriefTime(time.Duration(seconds * float64(time.Second)))
}

// PendingText returns a number of pending messages, and how many of them wait for their time.
func PendingText(pending, delayed uint64) string {
	if delayed == 0 {
		return Grouped(pending)
	}
	return fmt.Sprintf("%s (%s delayed)", Grouped(pending), Grouped(delayed))
}
