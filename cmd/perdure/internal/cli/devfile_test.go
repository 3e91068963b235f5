package cli

import (
	"path/filepath"
	"testing"
)

func TestDevDirectory(t *testing.T) {
	work, err := filepath.Abs("perdure-dev")
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		environ []string
		given   string
		want    string
	}{
		{[]string{"HOME=/home/x"}, "/given", "/given"},
		{[]string{"HOME=/home/x"}, "", "/home/x/.cache/perdure/dev"},
		{[]string{"HOME=/home/x", "XDG_CACHE_HOME=/cache"}, "", "/cache/perdure/dev"},
		{nil, "", work},
	} {
		p := &Program{Environ: tc.environ}
		if got, err := p.DevDirectory(tc.given); err != nil || got != tc.want {
			t.Errorf("%v %q: %s, %v, want %s", tc.environ, tc.given, got, err, tc.want)
		}
	}
}
