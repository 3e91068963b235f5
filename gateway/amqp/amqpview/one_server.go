package amqpview

import (
	"context"

	"github.com/perdure/perdure/client/admin"
)

// AskServer returns a page of the connections, channels or consumers of one server. It returns nil if that server has no gateway.
func AskServer(ctx context.Context, admin *admin.Client, server string, q Query) (*List, error) {
	answers, problems, err := askGateways(ctx, admin, server, Question{Query: q})
	switch {
	case len(problems) > 0:
		return nil, unavailable("%s", problems[0].Message)
	case len(answers) == 0:
		return nil, err
	}
	return &answers[0].List, nil
}
