package cli

import (
	"testing"
)

func TestNumbersForPeople(t *testing.T) {
	for n, want := range map[uint64]string{0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 1536: "1.5 KiB", 5 << 30: "5.0 GiB", 3 << 50: "3.0 PiB"} {
		if got := BytesText(n); got != want {
			t.Errorf("bytesText(%d) is %s, want %s", n, got, want)
		}
	}
}
