package realmcmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestRefusedByEarlierServer(t *testing.T) {
	e := &client.Error{Problems: []client.Problem{
		{Path: "clusters[0].stores[0].retention", Message: "unknown key; the keys here are durables, name"},
		{Path: "clusters[0].services[0].server", Message: "no such server"},
	}}
	if err := ofEarlierServer(fmt.Errorf("plan: %w", e)); !errors.Is(err, e) {
		t.Errorf("the error becomes %v", err)
	}
	if text := fmt.Sprint(e.Problems); strings.Contains(text, "the keys here") || !strings.Contains(text, "upgrade all servers first") || !strings.Contains(text, "no such server") {
		t.Errorf("the error is %s", text)
	}
}
