package amqp

import (
	"context"

	"github.com/perdure/perdure/gateway/amqp/amqptool"
)

// answerRoute routes the message of an operator. It stores nothing.
func answerRoute(ctx context.Context, v *virtualHost, question []byte) ([]byte, error) {
	if err := v.unreadable(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTime)
	defer cancel()
	return amqptool.AnswerCopies(ctx, v.known(), question)
}
