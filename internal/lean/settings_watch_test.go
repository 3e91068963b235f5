package lean

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"golang.org/x/net/http2"
)

// watched returns what WatchStreams reports of some bytes that arrive in pieces.
func watched(sent []byte, piece int) (reports []int) {
	c := WatchStreams(Replay(sent, nil), func(most int) { reports = append(reports, most) })
	for part := range slices.Chunk(sent, piece) {
		_, _ = c.Read(make([]byte, len(part))) // Replay has the bytes
	}
	return reports
}

func FuzzWatchStreams(f *testing.F) {
	var sent bytes.Buffer
	to := http2.NewFramer(&sent, nil)
	limit := func(n uint32) http2.Setting { return http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: n} }
	if err := errors.Join(to.WriteSettings(), to.WriteSettings(Mark, limit(100), Mark), to.WriteData(1, false, sent.Bytes()),
		to.WriteData(1, true, nil), to.WriteSettings(Mark), to.WriteSettings(limit(7))); err != nil {
		f.Fatal(err)
	}
	if got := watched(sent.Bytes(), sent.Len()); !slices.Equal(got, []int{maxStreamID, 100, 100, 7}) {
		f.Fatalf("the limits are %v", got)
	}
	for piece := range uint8(12) {
		f.Add(sent.Bytes(), piece)
	}
	f.Fuzz(func(t *testing.T, sent []byte, piece uint8) {
		if got, want := watched(sent, int(piece)+1), watched(sent, len(sent)+1); !slices.Equal(got, want) {
			t.Errorf("in pieces the limits are %v, and at once %v", got, want)
		}
	})
}
