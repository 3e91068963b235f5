package testnet

import (
	"bytes"
	"testing"

	"github.com/perdure/perdure/message"
)

// The zstd coders have channels. If the first bubble made them, the second would end the process.
func TestBubblesShareTheCoders(t *testing.T) {
	for range 2 {
		Bubble(t, func(t *testing.T) {
			var b message.Builder
			body := make([]byte, 4096)
			wantError(t, "AddBody", b.AddBody(body), nil)
			encoded := b.AppendTo(nil, message.Options{Body: message.CompressZstd})
			if got := must(must(message.ParseBatch(encoded)).Body(0)); len(encoded) >= len(body) || !bytes.Equal(got, body) {
				t.Errorf("%d bytes became %d, and then %d", len(body), len(encoded), len(got))
			}
		})
	}
}
