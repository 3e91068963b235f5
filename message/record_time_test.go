package message

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // a fresh machine may have no time zones
)

func TestTimesWithoutAnOffset(t *testing.T) {
	york, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		text string
		zone *time.Location
		want string
	}{
		{"2027-01-08 13:37", york, "2027-01-08T18:37:00Z"},
		{"2027-07-08T13:37:00", york, "2027-07-08T17:37:00Z"},
		{"2027-01-08", york, "2027-01-08T05:00:00Z"},
		{"2027-03-14 03:00", york, "2027-03-14T07:00:00Z"},
		{"2027-01-08 13:37 UTC", york, "2027-01-08T13:37:00Z"},
		{"2027-01-08 13:37+01", nil, "2027-01-08T12:37:00Z"},
		{"2027-01-08 13:37", time.UTC, "2027-01-08T13:37:00Z"},
		{"2027-01-08 13:37", nil, "it has no offset"},
		{"2027-01-08", nil, "it has no offset"},
		{"2027-03-14 02:30", york, "twice or never"},
		{"2027-11-07 01:30", york, "twice or never"},
	} {
		at, got := ParseTimeIn(c.text, c.zone)
		if got == "" {
			got = at.Format(time.RFC3339)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q in %v is %s, want %s", c.text, c.zone, got, c.want)
		}
	}
}
