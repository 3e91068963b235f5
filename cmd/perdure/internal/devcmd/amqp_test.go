package devcmd

import (
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/realmcmd"
)

func TestWithVirtualHost(t *testing.T) {
	for document, want := range map[string]string{
		"realm: r\nclusters: [{name: 'a \"b'}]\n# the end":                           "/",
		"realm: r\r\nclusters:\r\n  - {name: a}":                                     "/",
		`{"realm": "r", "clusters": [{"name": "a"}]}`:                                "/",
		"realm: r\nclusters: [{name: a}]\namqp: {vhosts: [{name: own, cluster: a}]}": "own",
	} {
		f, err := realmcmd.ParseFile("f", []byte(document))
		if err == nil {
			f, err = withVirtualHost(f)
		}
		if err != nil {
			t.Fatalf("%s: %v", document, err)
		}
		if got := f.Parsed.VirtualHosts; len(got) != 1 || got[0].Name != want || got[0].Cluster != f.Parsed.Clusters[0].Name {
			t.Errorf("%s has the virtual hosts %+v", f.Document(), got)
		}
	}
}
