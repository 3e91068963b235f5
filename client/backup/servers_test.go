package backup

import (
	"testing"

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
