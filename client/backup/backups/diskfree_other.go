//go:build !linux && !darwin

package backups

import "math"

// freeBytes cannot tell the room here. A spool gives a file up when a write fails.
func freeBytes(string) uint64 { return math.MaxUint64 }
