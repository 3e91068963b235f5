//go:build !linux

package bench

import "github.com/gofrs/flock"

// claim does nothing on this system. Servers may outlive the process that started
// them here, so no other process may remove their files.
func claim(string) (*flock.Flock, error) { return flock.New(""), nil }

func sweep(string) {}
