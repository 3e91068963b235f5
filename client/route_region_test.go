package client_test

import (
	"fmt"
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// Browse answers that there are no messages.
func (s *fakeServer) Browse(_ *perdurepb.BrowseRequest, stream perdurepb.Messages_BrowseServer) error {
	s.w.with(func() { s.w.browsed = append(s.w.browsed, s.address) })
	if err := stream.Send(&perdurepb.BrowseResponse{Opened: &perdurepb.BrowseOpened{Server: s.address, Lineage: 1}}); err != nil {
		return err
	}
	var opened func()
	if s.w.with(func() { opened = s.w.onBrowse }); opened != nil && s.address == "s1" {
		opened()
	}
	return s.hang(stream.Context())
}

// A client asks the servers of its region for what every server knows, the others while these do
// not answer, and then its own again.
func TestRegion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var asked []string
		w.admin = func(server string, request any) (any, error) {
			switch request.(type) {
			case *perdurepb.StatusRequest:
				r := &perdurepb.StatusResponse{}
				for name, region := range map[string]string{"s1": "us", "s2": "us", "s3": "eu"} {
					r.Servers = append(r.Servers, &perdurepb.ServerStatus{Name: name, Client: name, Region: region})
				}
				return r, nil
			case *perdurepb.GetRealmRequest:
				asked = append(asked, server)
				return &perdurepb.GetRealmResponse{}, nil
			}
			return nil, fmt.Errorf("unexpected %T", request)
		}
		c := w.connect(client.WithRegion("eu"))
		defer c.Close(t.Context())
		read := func() string {
			t.Helper()
			asked = nil
			if _, err := admin.New(c).GetRealm(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
			answered := asked[len(asked)-1]
			w.with(func() { w.browsed = nil })
			for _, err := range c.Browse(t.Context(), "default") {
				t.Fatal(err)
			}
			if got := w.browsed; len(got) != 1 || got[0] != answered && answered == "s3" {
				t.Errorf("%s serve the browser, %s reads", got, answered)
			}
			return answered
		}
		if got := read(); got != "s3" {
			t.Errorf("%s answers, want the server of the region", got)
		}
		w.kill("s3")
		if got := read(); !slices.Contains([]string{"s1", "s2"}, got) {
			t.Errorf("%s answers, want another server", got)
		}
		w.start("s3")
		pass(10e9)
		if got := read(); got != "s3" {
			t.Errorf("%s answers, want the server of the region, which is back", got)
		}
	})
}
