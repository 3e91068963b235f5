package realmcmd

import (
	"bytes"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
)

func parsed(t *testing.T, text string) *realm.Realm {
	t.Helper()
	r, err := realm.Parse("realm", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestCopiesOf(t *testing.T) {
	const path = "clusters[main].services[main-1]"
	moved := strings.Replace(lossesRealm, "server: s1", "server: s2", 1)
	async := strings.Replace(lossesRealm, "  - name: main\n", "  - name: main\n    durability: async\n", 1)
	for _, tc := range []struct {
		name, next string
		spoil      func(*client.ClusterStatus)
		want       string
	}{
		{"nothing moves", lossesRealm, func(*client.ClusterStatus) {}, ""},
		{"a service moves", moved, func(*client.ClusterStatus) {}, "copies about 4.0 KiB from s1 to s2"},
		{"another durability", async, func(*client.ClusterStatus) {}, "copies about 4.0 KiB on s1"},
		{"no leader", moved, func(c *client.ClusterStatus) { c.Leader = "" }, "copies data to s2; it is not known how much: cluster main has no leader"},
	} {
		s := lossesStatus()
		s.Clusters[0].Stores[0].Bytes, s.Clusters[0].Stores[1].Bytes = 4000, 96
		tc.spoil(&s.Clusters[0])
		got := ""
		for at, d := range copiesOf(parsed(t, lossesRealm), parsed(t, tc.next), s, "") {
			if got += d.String(); at != path || d.Unknown == "" && d.Messages != 5000 {
				t.Errorf("%s: %s copies %+v", tc.name, at, d)
			}
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
	if d := copiesOf(parsed(t, lossesRealm), parsed(t, moved), nil, "no status")[path]; d.String() != "copies data to s2; it is not known how much: no status" {
		t.Errorf("without a status: %s", d)
	}
}

// The plan shows the copies as text and in JSON.
func TestCopiesAreShown(t *testing.T) {
	const path = "clusters[main].services[main-1]"
	o := &Impact{
		Plan:   &client.Plan{Revision: 3, Changes: []client.Change{{Path: path, Action: "update", Detail: "server: s1 -> s2"}}},
		copies: map[string]copiedData{path: {From: "s1", To: "s2", Messages: 7, Bytes: 2048}},
	}
	for format, want := range map[cli.Format]string{
		cli.FormatTable: "server: s1 -> s2  copies about 2.0 KiB from s1 to s2",
		cli.FormatJSON:  `"copies":{"from":"s1","to":"s2","messages":7,"bytes":2048}`,
	} {
		var out bytes.Buffer
		if err := printChanges(&cli.Program{Stdout: &out, Stderr: &out}, "f", "applied as", o, format); err != nil {
			t.Fatal(err)
		}
		text := out.String()
		if format == cli.FormatJSON {
			text = strings.NewReplacer("\n", "", " ", "").Replace(text)
		}
		if !strings.Contains(text, want) {
			t.Errorf("format %v has no %s:\n%s", format, want, text)
		}
	}
}
