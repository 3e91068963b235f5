package clustercmd

import (
	"context"
	"errors"
	"testing"
)

// Files of a cluster agree if their state hashes are equal.
func TestAgreed(t *testing.T) {
	a, b := SavedFile{StateHash: "a", Applied: 7}, SavedFile{StateHash: "b"}
	if !agreed(nil) || !agreed([]SavedFile{a, {StateHash: "a", Applied: 9}}) || agreed([]SavedFile{a, a, b}) {
		t.Error("files agree that differ, or the other way round")
	}
}

// A signal between two saves is a failure, although each call has succeeded.
func TestSavesThatAreCutOffFail(t *testing.T) {
	for last, want := range map[string]error{"a": context.Canceled, "b": nil} {
		ctx, cancel := context.WithCancel(t.Context())
		err := inTurn(ctx, []string{"a", "b"}, func(name string) error {
			if name == last {
				cancel()
			}
			return nil
		})
		cancel()
		if !errors.Is(err, want) {
			t.Errorf("a signal during the save of %s: %v, want %v", last, err, want)
		}
	}
}
