package realm

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ParseDuration reads a duration as people type it: as [time.ParseDuration] does, and
// also with spaces, days and written-out units, such as 5 s, 1d or 2 hours.
func ParseDuration(s string) (time.Duration, error) { return time.ParseDuration(durationText(s)) }

// durationUnits are the accepted units. A capital M is not among them, because it could
// mean minutes or months.
var durationUnits = map[string]string{
	"ns": "ns", "us": "us", "µs": "us", "μs": "us", "ms": "ms", "msec": "ms", "millisecond": "ms", "milliseconds": "ms",
	"s": "s", "sec": "s", "secs": "s", "second": "s", "seconds": "s",
	"m": "m", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"h": "h", "hr": "h", "hrs": "h", "hour": "h", "hours": "h",
	"d": "d", "day": "d", "days": "d",
}

var durationPart = regexp.MustCompile(`^\s*([0-9]+(?:\.[0-9]+)?)[\s\x{a0}\x{202f}]*([\p{L}]+)`)

// durationText returns a duration in the form that [time.ParseDuration] reads. It
// returns s if s is not a duration.
func durationText(s string) string {
	rest := strings.TrimSpace(s)
	if _, err := time.ParseDuration(rest); err == nil {
		return rest
	}
	var b strings.Builder
	for rest != "" {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil {
			return s
		}
		unit, known := durationUnits[part[2]]
		if !known && part[2] != "M" {
			unit, known = durationUnits[strings.ToLower(part[2])]
		}
		if !known {
			return s
		}
		number := part[1]
		if unit == "d" {
			day, err := time.ParseDuration(number + "h")
			if err != nil || day > maxDays {
				return s
			}
			number, unit = (24 * day).String(), ""
		}
		b.WriteString(number + unit)
		rest = strings.TrimSpace(rest[len(part[0]):])
	}
	if b.Len() == 0 {
		return s
	}
	return b.String()
}

// maxDays is the number of days that fit into a duration.
const maxDays = (1<<63 - 1) / 24 * time.Nanosecond

// parseDuration reads a duration above zero.
func parseDuration(s string) (time.Duration, error) {
	if _, err := strconv.ParseFloat(s, 64); err == nil {
		return 0, fmt.Errorf("%s has no unit; write such as %sms or %ss", s, s, s)
	}
	d, err := time.ParseDuration(s)
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration; write such as 50ms or 1m30s", s)
	}
	if d <= 0 {
		return 0, fmt.Errorf("%s is not above zero; write such as 50ms, or remove the key for the default", s)
	}
	return d, nil
}
