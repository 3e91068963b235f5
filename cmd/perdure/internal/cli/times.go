package cli

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// Time reads the value of a flag as a time. One without an offset is local, and the command says what it has understood.
func Time(cmd *cobra.Command, flag, text string) (time.Time, error) {
	at, problem := message.ParseTimeIn(text, time.Local)
	if problem != "" {
		return at, Usagef(cmd, "--%s %q: %s", flag, text, problem)
	}
	if _, lacksOffset := message.ParseTimeIn(text, nil); lacksOffset == "" {
		return at, nil
	}
	if zone := os.Getenv("TZ"); !isKnownZone(zone) {
		return at, Usagef(cmd, "--%s %q: it has no offset, and TZ=%q is not the name of a time zone, such as Europe/Berlin; add Z or an offset", flag, text, zone)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "perdure: --%s is read as local time: %s\n", flag, at.Local().Format(time.RFC3339Nano))
	return at, nil
}

// isKnownZone reports whether Go has understood a value of TZ. It takes any other one for UTC, also a rule such as EST5.
func isKnownZone(tz string) bool {
	name := strings.TrimPrefix(tz, ":")
	return name == "" || name == "UTC" || time.Local.String() != "UTC"
}

// TimeOrAge is [Time] for a flag that also takes how long ago, such as 10m.
func TimeOrAge(cmd *cobra.Command, flag, text string, now time.Time) (time.Time, error) {
	if ago, err := realm.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	if _, problem := message.ParseTime(text); problem != "" {
		return time.Time{}, Usagef(cmd, "--%s %q: it must be a time, such as 2026-03-04T10:00:00Z, or how long ago, such as 10m", flag, text)
	}
	return Time(cmd, flag, text)
}
