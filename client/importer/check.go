package importer

import (
	"context"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/message/portable"
)

// Summary describes the content of an input.
type Summary struct {
	Messages int
	// Columns are the columns of CSV or, in other formats, the fields of the first message.
	Columns []portable.Column
	// First is the first message, or nil if there is none.
	First *message.Message
}

// Check reads the whole input and publishes nothing. It returns the errors that Run would
// return about the input and the session file. If the target is nil, Check does not know
// the store, so it accepts messages of any size.
func (i *Import) Check(ctx context.Context, to *Target) (*Summary, error) {
	maxMessage := message.HardMaxMessageSize
	if to != nil {
		maxMessage, i.input.store = to.MaxMessageSize, to.Store
		i.input.queues, i.crowding.limits = addressingOf(ctx, nil, to), to.limits
		i.input.maps = to.mapping()
		if err := i.session.belongs(to, i.options); err != nil {
			return nil, err
		}
	}
	i.input.builder.SetMaxMessageSize(maxMessage)
	if err := i.input.bounds.follow(i.session.head); err != nil {
		return nil, err
	}
	s := &Summary{}
	err := i.input.each(ctx, func(b *batch) error {
		s.Messages += len(b.messages) + b.onlyPut
		i.warnOfMaps(b)
		if s.First == nil {
			s.describe(b)
		}
		if len(b.messages) == 0 {
			return nil
		}
		if b.number <= i.session.confirmed {
			return i.session.same(b, i.input.name)
		}
		return i.warnOfLimits(b)
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// describe notes the first message and the columns.
func (s *Summary) describe(b *batch) {
	s.First = b.firstMessage
	if s.Columns = b.columns; len(s.Columns) > 0 {
		return
	}
	for _, f := range s.First.Fields {
		s.Columns = append(s.Columns, portable.Column{Name: f.Name, Kind: f.Value.Kind().String()})
	}
}
