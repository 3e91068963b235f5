package listeners

import "testing"

func TestConnectionsFor(t *testing.T) {
	for _, tc := range []struct {
		files              uint64
		clients, operators int
	}{{200, 100, 12}, {1024, 512, 64}, {524_288, 520_192, 512}, {1 << 63, 1<<31 - 1, 512}, {0, 0, 1}} {
		if clients, operators := connectionsFor(tc.files); clients != tc.clients || operators != tc.operators {
			t.Errorf("%d files: %d clients, %d operators; want %d and %d", tc.files, clients, operators, tc.clients, tc.operators)
		}
	}
}
