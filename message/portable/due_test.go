package portable

import (
	"bytes"
	"testing"
	"time"

	"github.com/perdure/perdure/message"
)

func TestImportTakesTheRealEndOfADelay(t *testing.T) {
	written := time.Date(2030, 1, 1, 11, 0, 0, 0, time.UTC)
	for _, format := range []Format{JSONLines, CSV} {
		var text bytes.Buffer
		err := NewWriter(&text, format).Write(&Record{Message: &message.Message{DeliverAt: written}, Postponed: 2 * time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		m, err := NewReader(&text, format).Next()
		if err != nil || m.DeliverAt.Sub(written) != 2*time.Hour {
			t.Errorf("%s: got %+v and %v; want a delivery at 13:00", format, m, err)
		}
	}
}
