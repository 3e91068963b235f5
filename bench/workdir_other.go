//go:build !linux

package bench

import "os"

// claim does nothing on this system. Servers may outlive the process that started
// them here, so no other process may remove their files.
func claim(string) (*os.File, error) { return nil, nil }

func sweep(string) {}
