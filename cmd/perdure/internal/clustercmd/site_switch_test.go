package clustercmd

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

func TestSwitchLacks(t *testing.T) {
	all := &client.Sites{
		Sites:    []client.Site{{Name: "east", KeepsRealm: true}, {Name: "west", GetsRealm: true}},
		Clusters: []client.ClusterSites{{Cluster: "done", Active: "west"}, {Cluster: "main", Active: "west", Switching: true}},
		Warnings: []string{"w1 does not answer"},
	}
	const want = "cluster main has not moved its votes yet; the core servers have not moved yet; w1 does not answer; keep both sites running"
	if got := strings.Join(switchLacks(all, "west"), "; "); !strings.HasPrefix(got, want) {
		t.Errorf("the switch to the west lacks %q", got)
	}
	if got := switchLacks(all, "east"); got != nil {
		t.Errorf("a switch that has not begun lacks %q", got)
	}
}

func TestPartOfAPromotion(t *testing.T) {
	refused := &client.Error{Reason: "SITE_REFUSED", Message: "site west is not promoted yet"}
	if err := partlyPromoted(refused, "west", ""); !errors.Is(err, refused) {
		t.Errorf("a refusal has become %v", err)
	}
	for text, lacks := range map[string]string{"site west is promoted, but cluster main does not serve yet": "cluster main does not serve yet", "x": "x"} {
		err := partlyPromoted(&client.Error{Reason: "SITE_REFUSED", Cause: "partly-promoted", Message: text}, "west", "")
		if want := cli.Incomplete("site west is promoted", []string{lacks}); !reflect.DeepEqual(err, want) {
			t.Errorf("a partial result has become %v", err)
		}
	}
}
