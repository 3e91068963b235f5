package server

import (
	"strings"
	"testing"
)

func TestIssuerTokensAreBoundToAddresses(t *testing.T) {
	t.Parallel()
	files, err := parseIssuerTokens("https://a.example/keys?app=1=/run/a, https://b.example/keys=/run/b")
	if err != nil || len(files) != 2 || files["https://a.example/keys?app=1"] != "/run/a" || files["https://b.example/keys"] != "/run/b" {
		t.Errorf("%v, %v", files, err)
	}
	for _, wrong := range []string{"canary", "=canary", "http://a.example/keys=canary", "https://a.example/canary="} {
		if _, err := parseIssuerTokens(wrong); err == nil || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}
