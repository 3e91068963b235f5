package amqp

import (
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestRepeatedBCCIsRemovedOnce(t *testing.T) {
	var p wire.Properties
	p.SetHeaders(args(slices.Repeat([]any{"BCC", []string{"hidden"}, "other", 1}, 1000)...))
	encoded := p.Encode()
	if allocations := testing.AllocsPerRun(1, func() {
		if m := (vhost.Message{Encoded: encoded}); m.Parse() != nil || strings.Contains(m.Encoded, "hidden") {
			t.Errorf("the message has %.80q", m.Encoded)
		}
	}); allocations > 1000 {
		t.Errorf("%v allocations", allocations)
	}
}
