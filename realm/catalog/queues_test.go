package catalog_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

func TestQueuesNeedTheirLevel(t *testing.T) {
	const work, template = "{name: work, type: shared", "{name: ftl.map.template, type: standard"
	for _, tc := range [][3]string{
		{work, ", priorities: 3, priority: p, spare_held: true", "the key priorities needs level 2"},
		{work, ", message_limit: 3, discard: refuse", "discard: refuse needs level 2"},
		{work, ", dead_letter: failed, dead_letter_expired: true, dead_letter_discarded: true", "the key dead_letter_expired needs level 2"},
		{work, ", template: limited, message_limit: 0", "the key template needs level 2"},
		{template, ", own_rules: all, dead_letter_stores: [failed]", "the key own_rules needs level 2"},
	} {
		document := strings.NewReplacer(tc[0], tc[0]+tc[1],
			"endpoints:", "          - {name: limited, type: shared, message_limit: 5, backoff: [1s]}\n      - name: failed\nendpoints:").Replace(unruled)
		g := newGroup(t)
		g.must(catalog.Raise{To: 1}.Encode())
		if r := g.define(document); r.Code != catalog.Refused || !strings.Contains(r.Detail, tc[2]) {
			t.Errorf("%s: %v", tc[1], r)
		}
		g.must(catalog.Raise{To: catalog.LevelQueues}.Encode())
		g.must(apply(t, document, 0, false))
		want, err := realm.Parse("", []byte(document))
		if err != nil {
			t.Fatal(err)
		}
		if got := g.reload().View().Realm; !reflect.DeepEqual(got.Clusters, want.Clusters) {
			t.Errorf("%s: the pages have\n%+v, want\n%+v", tc[1], got.Clusters, want.Clusters)
		}
	}
}

func TestMatcherChangesFromItsLevelOn(t *testing.T) {
	g := newGroup(t)
	g.must(catalog.Raise{To: 1}.Encode())
	g.must(apply(t, unruled, 0, false))
	before, next := g.View().Clusters[0].Stores[0].Durables[0], strings.Replace(unruled, `{"a":1}`, `{"a":2}`, 1)
	planned, _ := g.View().Foresee("", []byte(next))
	for _, r := range []catalog.Result{planned, g.define(next)} {
		if r.Code != catalog.Invalid || !strings.Contains(r.Problems[0].Message, "run perdure realm upgrade") {
			t.Errorf("at level 1: %v, %v", r, r.Problems)
		}
	}
	g.must(catalog.Raise{To: catalog.LevelQueues}.Encode())
	g.must(apply(t, next, 0, false))
	if d := g.View().Clusters[0].Stores[0].Durables[0]; d.ID != before.ID || d.Matcher != `{"a":2}` {
		t.Errorf("%+v was %+v", d, before)
	}
}
