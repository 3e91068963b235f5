package catalog_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// The leader proposes a document in which servers of every version find what the command
// says, however a user typed it.
func TestApplyStoresWhatEveryVersionReads(t *testing.T) {
	typed := "realm: t\r\nclusters:\r\n  - name: main\r\n    backup: {every: 1 d, keep: 024}\r\n    services: [{name: m1, server: s1, description: a\tb}]\r\n"
	b, err := catalog.Apply{Document: []byte(typed), File: "f"}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	command := &statepb.CatalogCommand{}
	if err := proto.Unmarshal(b, command); err != nil {
		t.Fatal(err)
	}
	stored, err := realm.Parse("stored", command.GetExtended().GetDocument())
	if err != nil {
		t.Fatal(err)
	}
	if c := stored.Clusters[0]; c.Backup.Keep != 24 || c.Backup.Every.Hours() != 24 || c.Services[0].Description != "a\tb" {
		t.Errorf("stored as %s", command.GetExtended().GetDocument())
	}
}
