package realm

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var errSize = errors.New("is not a size; write a whole number of bytes or such as 64k, 512MB, 1GiB")

var sizeUnits = []struct {
	name  string
	bytes int64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40},
	{"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12},
}

// ParseSize reads a number of bytes such as 4096, 64k, 512MB or 1 GiB. With an i
// the unit is a power of 1,024, without a power of 1,000.
func ParseSize(s string) (int64, error) { return parseSize(closeUp(s)) }

func parseSize(s string) (int64, error) {
	digits := 0
	for digits < len(s) && s[digits] >= '0' && s[digits] <= '9' {
		digits++
	}
	n, err := strconv.ParseInt(s[:digits], 10, 64)
	if err != nil {
		return 0, errSize
	}
	unit, ok := unitOf(strings.TrimLeft(s[digits:], " "))
	if !ok {
		return 0, errSize
	}
	if n > math.MaxInt64/unit {
		return 0, errors.New("is above 8 EiB; write a smaller size")
	}
	return n * unit, nil
}

// unitOf accepts KiB, Ki, KB and K in any case, and the corresponding larger units.
func unitOf(s string) (int64, bool) {
	s = strings.ToUpper(s)
	if s == "" || s == "B" {
		return 1, true
	}
	for _, u := range sizeUnits {
		name := strings.ToUpper(u.name)
		if s == name || s == strings.TrimSuffix(name, "B") {
			return u.bytes, true
		}
	}
	return 0, false
}

// FormatSize returns the shortest text of a size that ParseSize reads as the same
// number.
func FormatSize(n int64) string {
	best := strconv.FormatInt(n, 10)
	for _, u := range sizeUnits {
		if n <= 0 || n%u.bytes != 0 {
			continue
		}
		if s := strconv.FormatInt(n/u.bytes, 10) + u.name; len(s) <= len(best) {
			best = s
		}
	}
	return best
}

// Decimal returns a whole number without the zeros before it, which would make it octal.
// Other text is returned without the spaces around it.
func Decimal(s string) string { return withoutZeros(strings.TrimSpace(s)) }

var leadingZeros = regexp.MustCompile(`^([+-]?)0+([0-9][0-9_]*)$`)

func withoutZeros(s string) string { return leadingZeros.ReplaceAllString(s, "$1$2") }

// closeUp removes the spaces around a text, and those before its unit.
func closeUp(s string) string {
	s = strings.TrimSpace(s)
	rest := strings.TrimLeft(s, "0123456789")
	unit := strings.TrimLeftFunc(rest, unicode.IsSpace)
	if unit == "" || unit[0] >= '0' && unit[0] <= '9' {
		return s // these are two numbers
	}
	return s[:len(s)-len(rest)] + unit
}
