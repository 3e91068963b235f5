package report

import (
	"fmt"
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/rpc/link"
)

func TestStatesOfPairs(t *testing.T) {
	now := time.Unix(1000, 0)
	pairs := func(sources ...string) (list []catalog.PairView) {
		for _, from := range sources {
			list = append(list, catalog.PairView{From: catalog.LinkEnd{Store: from}, To: catalog.LinkEnd{Store: "hq"}})
		}
		return list
	}
	v := &catalog.View{Links: []catalog.LinkView{
		{Name: "up", Pairs: pairs("healed", "new", "refused", "cut", "full", "elsewhere")},
		{Name: "resting", Paused: true, Pairs: pairs("here", "there")},
	}}
	led := []link.State{
		{From: "healed", Progress: link.Progress{Connected: true, Err: "earlier", ErrAt: now.Add(-time.Hour)}},
		{From: "new"},
		{From: "refused", Progress: link.Progress{Connected: true, FailingSince: now}},
		{From: "cut", Backlog: 3, Progress: link.Progress{FailingSince: now.Add(-link.StallAfter), Err: "no answer"}},
		{From: "full", Progress: link.Progress{Connected: true, FailingSince: now.Add(-time.Hour), Err: "full"}},
		{From: "here", Backlog: 1, Progress: link.Progress{FailingSince: now.Add(-time.Hour)}},
		{From: "deleted", Progress: link.Progress{FailingSince: now.Add(-time.Hour)}},
	}
	for i := range led {
		led[i].To, led[i].Term = "hq", 2
	}
	for m, want := range map[*perdurepb.StatusRequest]string{
		{}:                              "[healed running new connecting refused connecting cut stalled full stalled elsewhere unknown here paused there paused]",
		{LedOnly: true}:                 "[healed running new connecting refused connecting cut stalled full stalled here paused]",
		{LedOnly: true, OmitIdle: true}: "[cut stalled here paused]",
	} {
		r := &perdurepb.StatusResponse{}
		addLinks(r, m, v, led, nil, now)
		var got []string
		for _, p := range r.Links {
			got = append(got, p.From, p.State)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("{%v} lists %v, want %s", m, got, want)
		}
		if !slices.Equal(r.Problems, []string{"link up is stalled from cut to hq, and in 1 more pair: no answer"}) {
			t.Errorf("{%v} has the problems %q", m, r.Problems)
		}
	}
}
