package raftlog

import (
	"log/slog"
	"testing"

	"github.com/perdure/perdure/cluster"
)

func TestDiskIsTightBeforeItIsShort(t *testing.T) {
	const disk = 24 << 20
	r := newRoomRig(t, Async, disk, slog.New(slog.DiscardHandler))
	for !r.l.Tight() {
		if r.append(4, 16<<10); r.l.Space() != cluster.SpaceEnough {
			t.Fatalf("the disk is short after %d entries, and was not tight before", r.last)
		}
	}
	if r.last<<14 < disk/2 {
		t.Errorf("the disk is tight after only %d entries", r.last)
	}
}

func TestSizeOfAReopenedLog(t *testing.T) {
	r := newRoomRig(t, Async, 24<<20, slog.New(slog.DiscardHandler))
	r.append(100, 1000)
	if err := r.e.Close(); err != nil {
		t.Fatal(err)
	}
	r.open()
	if got := r.l.Size(cluster.Range{Lo: 51, Hi: 200}); got < 50_000 || got > 55_000 {
		t.Errorf("50 entries of 1,000 bytes have %d bytes", got)
	}
}
