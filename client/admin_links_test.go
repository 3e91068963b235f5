package client_test

import (
	"fmt"
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// TestLinksComeFromTheirLeaders: s1 knows the newest definition, and was deposed. s3 leads, and knows an earlier definition.
func TestLinksComeFromTheirLeaders(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		pair := func(from, state string, term, backlog uint64) *perdurepb.LinkStatus {
			return &perdurepb.LinkStatus{Link: "up", From: from, To: "hq", State: state, Term: term, Backlog: backlog}
		}
		w.admin = func(server string, _ any) (any, error) {
			r := statusOf(server)
			switch server {
			case "s1":
				r.Revision, r.Links = 9, []*perdurepb.LinkStatus{pair("rio", "stalled", 3, 70), pair("oslo", "unknown", 0, 0)}
			case "s2":
				r.Revision, r.Links = 9, []*perdurepb.LinkStatus{pair("rio", "unknown", 0, 0), pair("oslo", "unknown", 0, 0)}
			case "s3":
				r.Revision, r.Links = 8, []*perdurepb.LinkStatus{pair("rio", "running", 4, 2), pair("deleted", "running", 4, 0)}
			}
			return r, nil
		}
		links, err := c.Admin().Links(t.Context())
		var got []string
		for _, l := range links {
			got = append(got, fmt.Sprintf("%s %s %q %d", l.From, l.State, l.FromServer, l.Backlog))
		}
		if want := []string{`oslo unknown "" 0`, `rio running "s3" 2`}; err != nil || !slices.Equal(got, want) {
			t.Errorf("the pairs are %q, %v; want %q", got, err, want)
		}
	})
}
