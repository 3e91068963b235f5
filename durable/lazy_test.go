package durable

import (
	"bytes"
	"testing"

	"github.com/perdure/perdure/message"
)

func TestLazyPagesStayAsTheyWere(t *testing.T) {
	var eager, lazy Calendar
	for id := message.ID(1); id <= (lazyFrom+openSheets)*sheetRuns; id++ {
		at := int64(1+id*7919%100_000) * CalendarStep
		eager.Append(at, 2*id, 2*id+1)
		lazy.Append(at, 2*id, 2*id+1)
	}
	want, got := map[string][]byte{}, map[string]LazyValue{}
	eager.track.Changed(1, 1, &eager, nil, func(key, value []byte) { want[string(key)] = value })
	lazy.track.ChangedLazily(1, 1, &lazy, nil,
		func(key, _ []byte) { delete(want, string(key)) },
		func(key []byte, value LazyValue) { got[string(key)] = value })
	if len(got) != lazyFrom || len(want) != lazyFrom || eager.track.sum != lazy.track.sum {
		t.Fatalf("%d of %d pages are lazy; the hashes are %x and %x", len(got), len(want), lazy.track.sum, eager.track.sum)
	}
	for i := range uint64(2 * lazyFrom) {
		lazy.takePartOfSheet(1 + i%3)
	}
	for key, value := range got {
		if !bytes.Equal(value.Bytes(), want[key]) || value.Len() != len(want[key]) {
			t.Fatalf("page %x has changed after its checkpoint", key)
		}
	}
}
