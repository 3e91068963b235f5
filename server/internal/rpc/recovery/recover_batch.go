package recovery

import (
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// targetBatch has messages that go to the same targets, and have one series. It becomes one statepb.Post of the transaction.
type targetBatch struct {
	*statepb.Recovery
	positions []int
	ttls      []int64 // see decision.ttl
}

// addToBatch adds a message to the last batch, or to a new one.
func (tx *transaction) addToBatch(st store.Store, position int, c candidate, v decision) {
	if !v.stores {
		return
	}
	r := tx.recoveryOf(st, c, v)
	if len(tx.batches) == 0 || !tx.batches[len(tx.batches)-1].join(r) {
		tx.batches = append(tx.batches, &targetBatch{Recovery: r})
	}
	last := tx.batches[len(tx.batches)-1]
	last.positions = append(last.positions, position)
	last.ttls = append(last.ttls, v.ttl)
}

// recoveryOf describes one message to the store.
func (tx *transaction) recoveryOf(st store.Store, c candidate, v decision) *statepb.Recovery {
	r := &statepb.Recovery{Ids: []uint64{uint64(c.ID)}, Had: !tx.request.GetOfPublisher(), Pays: st.OnlyOwes(c.LostMessage)}
	retained, partial := false, c.Rest || c.Former != 0
	for _, to := range v.targets {
		switch {
		case to.why != "":
			partial = true
		case to.name == statefile.RetainedName:
			retained = true
		default:
			r.Durables = append(r.Durables, to.name)
		}
	}
	if series := st.SeriesOfCopy(c.LostMessage, r.Durables); series != 0 {
		r.Series, r.Numbers = series, []uint64{uint64(c.Number)}
	}
	if c.Alias != 0 && !r.Pays {
		r.Aliases = []uint64{uint64(c.Alias)}
	}
	r.Unretained = !retained
	if c.Former != 0 {
		r.Former = []uint64{uint64(c.Former)}
	}
	if partial {
		r.Served = servedBy(st, c, v)
	}
	return r
}

// servedBy returns the records of the targets that need a message no more. A queue that was declared again has two names:
// the message knows the former one, and a lost copy of it the present one.
func servedBy(st store.Store, c candidate, v decision) (aliases []uint64) {
	var names []string
	for _, to := range v.targets {
		if to.why == "" {
			names = append(names, to.oldName, to.name)
		}
	}
	if v.unretainable && !st.Served(statefile.RetainedName, c.LostMessage) {
		names = append(names, statefile.RetainedName)
	}
	for _, name := range slices.Compact(names) {
		aliases = append(aliases, uint64(alias.OfServed(name, c.Original())))
	}
	return aliases
}

// join adds the description of one message, and reports whether the batch can have it.
func (p *targetBatch) join(r *statepb.Recovery) bool {
	if p.Series != r.Series || p.Pays != r.Pays || p.Unretained != r.Unretained || !slices.Equal(p.Durables, r.Durables) {
		return false
	}
	if (p.Served == nil) != (r.Served == nil) || (p.Former == nil) != (r.Former == nil) || r.Series != 0 && r.Numbers[0] <= p.Numbers[len(p.Numbers)-1] {
		return false
	}
	p.Ids, p.Numbers, p.Aliases = append(p.Ids, r.Ids...), append(p.Numbers, r.Numbers...), append(p.Aliases, r.Aliases...)
	p.Served, p.Former = append(p.Served, r.Served...), append(p.Former, r.Former...)
	return true
}

// encodeBatches describes the batches in the command, and returns their bytes. The error is message.ErrFull if they are too large together.
func (tx *transaction) encodeBatches(command *statepb.Transact) (batches [][]byte, _ error) {
	size := 0
	for _, p := range tx.batches {
		if size > message.MaxBatchSize { // each batch repeats the names of the fields
			return nil, message.ErrFull
		}
		b, err := tx.encode(p)
		if err != nil {
			return nil, err
		}
		command.Posts = append(command.Posts, &statepb.Post{Store: tx.leader.Store.ID, Bytes: uint32(len(b)), Recovery: p.Recovery})
		batches, size = append(batches, b), size+len(b)
	}
	return batches, nil
}

// encode returns the bytes of a batch. Each message has the rest of its time to live.
func (tx *transaction) encode(p *targetBatch) ([]byte, error) {
	delays := tx.virtual && slices.Contains(p.Durables, deadletter.DelayedName)
	var b message.Builder
	b.AllowReserved()
	for i, position := range p.positions {
		m, err := tx.batch.Message(position)
		if err != nil {
			return nil, err
		}
		m.TTL = time.Duration(p.ttls[i])
		if _, delayed := m.Get(deadletter.FieldDelayedBy); delays && delayed {
			m.SetBool(deadletter.FieldKept, true) // the promotion may have lost its bindings too, and the gateway would then drop it
		}
		if err := b.Add(&m); err != nil {
			return nil, err
		}
	}
	return b.AppendTo(nil, message.Options{}), nil
}
