package realm

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxWindows bounds the windows of one key read_write.
const maxWindows = 64

// Window is a time of the week in which a realm, a cluster or a store is read-write.
// Outside all its windows it is read-only.
type Window struct {
	Days Days // on which the window begins
	// From and To are seconds after midnight. If To is not above From, the window ends on the
	// next day.
	From, To int
	Zone     string // name in the IANA database
}

const secondsOfDay = 24 * 60 * 60

// Days is a set of days of the week.
type Days uint8

// everyDay is the default.
const everyDay Days = 1<<7 - 1

// Has reports whether the set has a day.
func (d Days) Has(day time.Weekday) bool { return d&(1<<((day+6)%7)) != 0 }

var dayWords = []string{"mon", "tue", "wed", "thu", "fri", "sat", "sun"}

// String returns the days as in a document, such as mon-wed,fri.
func (d Days) String() string {
	var parts []string
	for i := 0; i < len(dayWords); i++ {
		first := i
		for i < len(dayWords) && d&(1<<i) != 0 {
			i++
		}
		switch {
		case i == first:
		case i == first+1:
			parts = append(parts, dayWords[first])
		default:
			parts = append(parts, dayWords[first]+"-"+dayWords[i-1])
		}
	}
	return strings.Join(parts, ",")
}

// parseDays reads days and ranges of days between commas.
func parseDays(s string) (Days, error) {
	var all Days
	for _, part := range strings.Split(s, ",") {
		first, last, several := strings.Cut(part, "-")
		if !several {
			last = first
		}
		from, to := dayNumber(first), dayNumber(last)
		if from < 0 || to < 0 {
			return 0, fmt.Errorf("%q is no day; write such as mon-fri or sat,sun", strings.TrimSpace(part))
		}
		for all |= 1 << from; from != to; all |= 1 << from {
			from = (from + 1) % len(dayWords)
		}
	}
	return all, nil
}

// dayNumber returns the place of a day in dayWords, or -1. It also knows the written-out
// English names.
func dayNumber(s string) int {
	s = strings.ToLower(strings.TrimSpace(s))
	return slices.IndexFunc(dayWords, func(word string) bool {
		return s == word || strings.HasPrefix(s, word) && slices.Contains(fullDays, s)
	})
}

var fullDays = []string{"monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"}

var timeOfDay = regexp.MustCompile(`^([0-9]{1,2}):([0-5][0-9])(?::([0-5][0-9]))?$`)

// parseTimeOfDay returns the seconds after midnight.
func parseTimeOfDay(s string) (int, error) {
	if m := timeOfDay.FindStringSubmatch(strings.TrimSpace(s)); m != nil {
		at := 0
		for _, digits := range m[1:] {
			n, _ := strconv.Atoi(digits) // there may be no seconds
			at = 60*at + n
		}
		if at <= secondsOfDay {
			return at, nil
		}
	}
	return 0, fmt.Errorf("%q is no time of day; write such as \"08:30\", up to \"24:00\"", s)
}

func formatTimeOfDay(seconds int) string {
	text := fmt.Sprintf("%02d:%02d", seconds/3600, seconds/60%60)
	if seconds%60 != 0 {
		text += fmt.Sprintf(":%02d", seconds%60)
	}
	return text
}

// String returns the window as in a document.
func (w Window) String() string {
	return fmt.Sprintf(`{days: %s, from: "%s", to: "%s", zone: %s}`, quote(w.Days.String()), formatTimeOfDay(w.From), formatTimeOfDay(w.To), quote(w.Zone))
}

func (d decoder) window(w *Window) reader {
	return func(n *node, path string) {
		d.mapping(n, path, field{"days", d.days(&w.Days)}, field{"from", d.timeOfDay(&w.From)}, field{"to", d.timeOfDay(&w.To)}, field{"zone", d.text(&w.Zone)})
		for _, key := range []string{"from", "to"} {
			if at := join(path, key); n.shape == mapping && !d.source.has(at) {
				d.errorf(at, "is missing; write such as \"08:30\"")
			}
		}
	}
}

// days reads a text of days, or a list of such texts.
func (d decoder) days(value *Days) reader {
	return func(n *node, path string) {
		if n.accepts([]shape{text, sequence}, schema{Items: &schema{Type: types{shapeTypes[text]}}}) {
			return
		}
		if n.shape != sequence {
			n = &node{shape: sequence, at: n.at, items: []*node{n}}
		}
		d.sequence(n, path, func(n *node, _ string) {
			days, err := parseDays(n.text)
			if err != nil {
				d.errorf(path, "%s", err)
			}
			*value |= days
		})
	}
}

func (d decoder) timeOfDay(value *int) reader {
	return func(n *node, path string) {
		if n.accepts([]shape{text}, schema{}) {
			return
		}
		at, err := parseTimeOfDay(n.text)
		if err != nil {
			d.errorf(path, "%s", err)
		}
		*value = at
	}
}

// fillWindows replaces zero values by their defaults.
func fillWindows(windows []Window) {
	for i := range windows {
		if windows[i].Days == 0 {
			windows[i].Days = everyDay
		}
		if windows[i].Zone == "" {
			windows[i].Zone = "UTC"
		}
	}
}

var zoneName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*$`)

func (c checker) windows(path string, windows []Window) {
	c.within(path, int64(len(windows)), 0, maxWindows)
	for i, w := range windows {
		at := fmt.Sprintf("%s[%d]", path, i)
		if w.Days > everyDay {
			c.errorf(join(at, "days"), "has more than the seven days of the week")
		}
		if w.From < 0 || w.From >= secondsOfDay {
			c.errorf(join(at, "from"), "is no time of day; write such as \"08:30\", up to \"23:59\"")
		}
		if w.To < 0 || w.To > secondsOfDay {
			c.errorf(join(at, "to"), "is no time of day; write such as \"08:30\", up to \"24:00\"")
		}
		if w.From == w.To {
			c.errorf(join(at, "to"), "is the same as from; for a whole day write from: \"00:00\", to: \"24:00\"")
		}
		const advice = "write its name in the IANA database, such as Europe/Zurich"
		if !zoneName.MatchString(w.Zone) || w.Zone == "Local" {
			c.errorf(join(at, "zone"), "%q is no time zone; %s", w.Zone, advice)
		} else if c.typed {
			// The state machine of the realm calls this function too, and must not depend on a
			// database of time zones. It only sees definitions that were read here before.
			if _, err := time.LoadLocation(w.Zone); err != nil {
				c.errorf(join(at, "zone"), "there is no time zone %q; %s", w.Zone, advice)
			}
		}
	}
}
