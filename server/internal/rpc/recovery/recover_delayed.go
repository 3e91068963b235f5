package recovery

import (
	"slices"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/message"
)

// encodeKeepingDelayed is encode, but gives the messages of delayed exchanges the field [deadletter.FieldKept].
// The promotion may have lost their bindings too, and the gateway would then drop what the recovery has just stored.
func (tx *transaction) encodeKeepingDelayed(p *targetBatch) ([]byte, error) {
	data, err := tx.encode(p)
	if err != nil || !tx.virtual || !slices.Contains(p.GetDurables(), deadletter.DelayedName) {
		return data, err
	}
	batch, err := message.ParseBatch(data)
	if err != nil {
		return nil, err
	}
	var b message.Builder
	b.AllowReserved()
	for i := range batch.Count() {
		m, err := batch.Message(i)
		if err != nil {
			return nil, err
		}
		if _, delayed := m.Get(deadletter.FieldDelayedBy); delayed {
			m.SetBool(deadletter.FieldKept, true)
		}
		if err := b.Add(&m); err != nil {
			return nil, err
		}
	}
	return b.AppendTo(nil, message.Options{}), nil
}
