package messaging

import (
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// ResolveSubjects implements perdurepb.MessagesServer.
func (msg *Messaging) ResolveSubjects(ctx context.Context, m *perdurepb.ResolveSubjectsRequest) (*perdurepb.ResolveSubjectsResponse, error) {
	e, err := msg.Finder.EndpointOf(guard.CallerOf(ctx), m.GetSubjects())
	if err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.ResolveSubjectsResponse{Endpoint: e.Name, Subjects: e.Subjects}, nil
}

// checkSubjects refuses a valid batch unless each of its subjects matches a pattern of the endpoint. The client has
// chosen the endpoint by an earlier definition. In the wrong store, no durable might want the message.
func checkSubjects(b message.Batch, endpoint string, patterns []string) *fault.Fault {
	for i := range b.Count() {
		subject, _ := b.Field(i, message.SubjectField).AsString()
		if !slices.ContainsFunc(patterns, func(p string) bool { return message.MatchSubject(p, subject) }) {
			return fault.Newf(perdurepb.Reason_REASON_WRONG_ENDPOINT, "endpoint %s does not have the subject %.256q, or not any more; nothing of its batch was stored; publish it by subject again", endpoint, subject)
		}
	}
	return nil
}
