package raftlog

import (
	"log/slog"
	"syscall"
	"testing"
)

// The journal opens its files under the lock of appends, so it must get the error.
func TestOnlyPebbleWaitsForRoom(t *testing.T) {
	d := newDisk(&Options{Logger: slog.New(slog.DiscardHandler)})
	d.patient.Store(true)
	for name, want := range map[string]bool{"000007.log": true, "01.seg": false, "01.head": false, "01.spare": false, "head.spare": false} {
		if got := d.again(name, syscall.ENOSPC, 0); got != want {
			t.Errorf("%s: the disk tries again: %t, want %t", name, got, want)
		}
	}
}
