package usertext

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// ShellQuote quotes a text if a shell would not read it as one word.
func ShellQuote(text string) string {
	if text == "" {
		return "''"
	}
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:,+@%=", r)
	}
	for _, r := range text {
		if !plain(r) {
			if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
				return "$" + "'" + strings.ReplaceAll(strings.Trim(strconv.Quote(text), `"`), "'", `\'`) + "'"
			}
			return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
		}
	}
	return text
}

// Cell formats a text for a table. It shows an unknown text, which is empty, as a dash.
func Cell(text string) string {
	if text == "" {
		return "-"
	}
	return Shown(text)
}

// Bytes formats a number of bytes with a binary unit, such as 1.5 KiB.
func Bytes(n uint64) string { return humanize.IBytes(n) }

// Duration writes whole days as a definition may, such as 7d, and other durations as Go does.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	if d == 0 || d%day != 0 {
		return d.String()
	}
	return fmt.Sprintf("%dd", d/day)
}
