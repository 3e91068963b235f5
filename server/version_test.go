package server

import (
	"testing"

	"github.com/perdure/perdure/internal/version"
)

func TestVersionIsTheNextRelease(t *testing.T) {
	if Version != version.Next {
		t.Errorf("the server has the version %s, and the program %s", Version, version.Next)
	}
}
