package stored

import (
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// countedLog has the same data at each index, and counts the reads.
type countedLog struct {
	data  []byte
	reads int
}

func (l *countedLog) Command(uint64) ([]byte, error) {
	l.reads++
	return l.data, nil
}

func TestReaderReadsAnEntryOnceForAllItsBatches(t *testing.T) {
	log := &countedLog{}
	var places []store.Batch
	bodies := []string{"a", "b", "c"}
	for _, body := range bodies {
		var b message.Builder
		err := b.AddBody([]byte(body))
		if err != nil {
			t.Fatal(err)
		}
		offset := len(log.data)
		log.data = b.AppendTo(log.data, message.Options{})
		places = append(places, store.Batch{Offset: uint32(offset), Bytes: uint32(len(log.data) - offset), Count: 1})
	}
	r := Reader{Log: log}
	for _, index := range []uint64{7, 8} {
		for i, at := range places {
			at.Index = index
			m, err := r.Message(at, 0)
			if err != nil || string(m.Body) != bodies[i] {
				t.Fatalf("batch %d of entry %d has %q: %v", i, index, m.Body, err)
			}
		}
	}
	if log.reads != 2 {
		t.Errorf("two entries took %d reads", log.reads)
	}
}
