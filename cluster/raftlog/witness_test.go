//go:build unix

package raftlog

import "testing"

func TestVerifyFilesRestoresTheFilesOfPebble(t *testing.T) {
	restoresAll(t, []string{"data/MANIFEST-*", "data/*.log"}, "deleted", "replaced", "changed", "cut")
	restoresAll(t, []string{"data/OPTIONS-*"}, "deleted", "changed")
	restoresAll(t, []string{"data/marker.manifest.*", "data/marker.format-version.*"}, "deleted")
}
