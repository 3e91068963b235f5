package cluster

import "testing"

func TestBytesAfter(t *testing.T) {
	e := edges{keep: Retention{Grain: 1000}}
	if got := e.bytesAfter(0, 5); got != 0 {
		t.Errorf("without marks: %d bytes, want 0", got)
	}
	for index := uint64(101); index <= 201; index++ {
		e.applied(index, 100)
	}
	for index := uint64(202); index <= 211; index++ {
		e.applied(index, 5000)
	}
	for _, tc := range []struct{ index, want uint64 }{
		{211, 0}, {300, 0}, {210, 5000}, {201, 50_000}, {155, 54_600}, {101, 60_000},
		{90, 66_000}, // before the first mark: 121 entries of average size
	} {
		if got := e.bytesAfter(tc.index, 211); got+1 < tc.want || got > tc.want {
			t.Errorf("after entry %d: %d bytes, want %d", tc.index, got, tc.want)
		}
	}
}
