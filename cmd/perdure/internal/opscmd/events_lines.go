package opscmd

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
)

const (
	// kindWidth is the length of the longest kind.
	kindWidth = 17
	// wideFrom is the width from which a terminal has room for the kinds.
	wideFrom = 110
	// The column of the servers is at least leastServers wide. It counts the other servers that saw
	// an event if their names would need more than mostServers.
	leastServers = 8
	mostServers  = 14
)

// eventLines formats events, one after the other.
type eventLines struct {
	servers int    // the width of that column; it only grows
	day     string // of the last event
}

// fit makes the columns wide enough for an event.
func (l *eventLines) fit(e admin.RealmEvent) {
	l.servers = max(l.servers, leastServers, utf8.RuneCountInString(seenBy(e)))
}

func seenBy(e admin.RealmEvent) string {
	names := append([]string{e.Server}, e.Also...)
	slices.Sort(names)
	text := strings.Join(names, ",")
	if len(e.Also) > 0 && len(text) > mostServers {
		text = fmt.Sprintf("%s+%d", e.Server, len(e.Also))
	}
	return usertext.Shown(text)
}

// text returns the lines of an event. For a terminal, whose width is not 0, the time is local, and the
// date has a line of its own. Otherwise an event is one line, with the time in UTC.
func (l *eventLines) text(e admin.RealmEvent, width int) string {
	l.fit(e)
	severity, kind := usertext.Shown(e.Severity), fmt.Sprintf("%-*s  ", kindWidth, usertext.Shown(e.Kind))
	if width == 0 {
		return wrapped(fmt.Sprintf("%s  %-7s  %-*s  %s", e.Time.UTC().Format("2006-01-02T15:04:05.000Z"), severity, l.servers, seenBy(e), kind), e.Text, 0)
	}
	if width < wideFrom {
		kind = ""
	}
	if severity != "info" { // capitals stand out without colour
		severity = strings.ToUpper(strings.TrimSuffix(severity, "ing"))
	}
	local, date := e.Time.Local(), ""
	if day := local.Format(time.DateOnly + " MST"); day != l.day {
		l.day, date = day, day+"\n"
	}
	return date + wrapped(fmt.Sprintf("%s %-5s %-*s %s", local.Format("15:04:05.000"), severity, l.servers, seenBy(e), kind), e.Text, width)
}
