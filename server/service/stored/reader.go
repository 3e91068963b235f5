package stored

import (
	"errors"
	"fmt"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// Log is the log of a replica.
type Log interface {
	// Command returns the data of an entry, which the caller must not change. It may wait for a
	// disk. The error is cluster.ErrCollected if the log has freed the entry.
	Command(index uint64) ([]byte, error)
}

// lost reports whether err says that no member has a whole copy of an entry.
func lost(err error) bool {
	return errors.Is(err, cluster.ErrDamaged) && errors.Is(err, cluster.ErrCorrupt)
}

// Reader reads messages from a log. It keeps the last batch and its entry, because a batch may have many messages, and an entry
// many batches. One goroutine uses it.
type Reader struct {
	Log Log
	// Allow, unless it is nil, may refuse a batch that has so many bytes when it is decompressed.
	Allow func(bytes int) error

	at    store.Batch
	batch message.Batch
	entry []byte // at at.Index
}

// Batch returns a stored batch. It shares the bytes of the log.
func (r *Reader) Batch(at store.Batch) (b message.Batch, err error) {
	if r.at == at {
		return r.batch, nil
	}
	data := r.entry
	if data == nil || r.at.Index != at.Index {
		data, err = r.Log.Command(at.Index)
	}
	if err != nil {
		return b, err
	}
	from, to := uint64(at.Offset), uint64(at.Offset)+uint64(at.Bytes)
	if to > uint64(len(data)) {
		return b, fmt.Errorf("entry %d has %d bytes, a batch ends at %d", at.Index, len(data), to)
	}
	if r.Allow != nil {
		h, _ := message.ParseHeader(data[from:to]) // ParseBatch returns the error
		if err := r.Allow(h.HeadRawLen + h.BodyRawLen); err != nil {
			return b, err
		}
	}
	b, err = message.ParseBatch(data[from:to])
	if err == nil && b.Count() != int(at.Count) {
		err = fmt.Errorf("it has %d messages, not %d", b.Count(), at.Count)
	}
	if err != nil {
		return b, fmt.Errorf("the batch of message %v in entry %d is damaged: %w", at.First, at.Index, err)
	}
	r.at, r.batch, r.entry = at, b, data
	return b, nil
}

// Message returns a message of a stored batch. It shares the bytes of the log.
func (r *Reader) Message(at store.Batch, id message.ID) (message.Message, error) {
	b, err := r.Batch(at)
	if err != nil {
		return message.Message{}, err
	}
	return b.Message(int(id - at.First))
}
