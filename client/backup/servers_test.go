package backup

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

func TestOtherServersKeepTheComments(t *testing.T) {
	text := func(server string) string {
		return "realm: shop # ask first\nclusters: [{name: main, services: [{name: a, server: " + server + "}]}]\n"
	}
	r, err := realm.Parse("", []byte(text("s4")))
	if err != nil {
		t.Fatal(err)
	}
	b := &Backup{Manifest: &Manifest{}, realm: r, document: []byte(text("s4"))}
	if _, document, err := b.definition(map[string]string{"s4": "s1"}); err != nil || string(document) != text("s1") {
		t.Errorf("%v:\n%s", err, document)
	}
	_, document, err := b.definition(map[string]string{"s4": "a, b"})
	if moved, wrong := realm.Parse("", document); err != nil || wrong != nil || moved.Clusters[0].Services[0].Server != "a, b" {
		t.Errorf("a name that needs quotes: %v, %v:\n%s", err, wrong, document)
	}
}

func TestAdviceMapsEveryMissingServer(t *testing.T) {
	saved := &realm.Realm{Clusters: []realm.Cluster{{Services: []realm.Service{{Server: "s1"}, {Server: "s2"}, {Server: "s3"}}}}}
	for _, test := range []struct {
		given                          map[string]string
		needed, missing, running, want string
	}{
		{nil, "s1 s2 s3", "s1 s2 s3", "a b c", "DIR --map-server s1=a --map-server s2=b --map-server s3=c"},
		{nil, "s1 s2 s3", "s1 s3", "a s2", "DIR --map-server s1=a --map-server s3=NEW"},
		{map[string]string{"s1": "b", "s2": "typo"}, "b s3 typo", "typo", "a b s3", "DIR --map-server s1=b --map-server s2=a"},
	} {
		var status client.Status
		for name := range strings.FieldsSeq(test.running) {
			status.Servers = append(status.Servers, client.ServerStatus{Name: name, Up: true})
		}
		r := restoration{Backup: &Backup{realm: saved}, options: &options{servers: test.given}}
		if err := r.missingServers(strings.Fields(test.missing), strings.Fields(test.needed), &status); !strings.HasSuffix(err.Error(), test.want) {
			t.Errorf("%v\nwant the advice %s", err, test.want)
		}
	}
}

// The east is gone, and the backup is restored on the servers of the west.
func TestRestoreInTheOtherSite(t *testing.T) {
	text := func(first, second string) string {
		return "realm: shop # ask first\nsites: [{name: east, servers: [" + first + "]}, {name: west, servers: [" + second + "]}]\n" +
			"clusters: [{name: main, sites: [east, west], services: [{name: a, server: " + first + "}, {name: b, server: " + second + "}]}]\n"
	}
	saved, err := realm.Parse("", []byte(text("e1", "w1")))
	if err != nil {
		t.Fatal(err)
	}
	b := &Backup{Manifest: &Manifest{}, realm: saved, document: []byte(text("e1", "w1"))}
	r, document, err := b.definition(map[string]string{"e1": "w1"})
	if err != nil || string(document) != text("w1", "e1") || strings.Join(servers(r, false), " ") != "w1" {
		t.Errorf("%v:\n%s", err, document)
	}
}
