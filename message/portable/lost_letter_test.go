package portable

import (
	"errors"
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

func TestOnlyLostRecordsHaveReservedHeaders(t *testing.T) {
	letter := &message.Message{Body: []byte("x"), Headers: []message.Header{{Name: "trace", Value: "7"}, {Name: message.HeaderReason, Value: `"late"`}}}
	for _, f := range []Format{JSONLines, CSV} {
		r := &Record{Store: "failed", ID: 7, Message: letter}
		if _, err := read(f, written(t, f, r)); !errors.Is(err, message.ErrName) {
			t.Errorf("%v without a mark: %v", f, err)
		}
		r.Lost = &Lost{ID: 7}
		got, err := read(f, written(t, f, r))
		if err != nil || len(got) != 1 || !slices.Equal(got[0].Headers, letter.Headers) || string(got[0].Body) != "x" {
			t.Errorf("%v: %+v, %v", f, got, err)
		}
	}
}
