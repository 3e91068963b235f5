package clustercmd

import (
	"testing"
)

// Files of a cluster agree if their state hashes are equal.
func TestAgreed(t *testing.T) {
	a, b := SavedFile{StateHash: "a", Applied: 7}, SavedFile{StateHash: "b"}
	if !agreed(nil) || !agreed([]SavedFile{a, {StateHash: "a", Applied: 9}}) || agreed([]SavedFile{a, a, b}) {
		t.Error("files agree that differ, or the other way round")
	}
}
