package link

import (
	"context"

	"google.golang.org/grpc"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/forward"
)

// The stream of a pair. api/peer/v1/link.proto has its frames.
const serviceName, methodName = guard.PeerPackage + "Links", "Forward"

func newStream(ctx context.Context, c *grpc.ClientConn) (grpc.ClientStream, error) {
	return c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/"+serviceName+"/"+methodName)
}

// encodeAnswers returns a frame in which a run of equal answers takes the room of one.
func encodeAnswers(answers []forward.Answer) *peerpb.LinkAnswers {
	frame := new(peerpb.LinkAnswers)
	var last *peerpb.LinkAnswer
	for _, a := range answers {
		if last != nil && last.Code == uint32(a.Code) && last.Detail == a.Detail && len(last.Positions)+len(a.Positions) == 0 {
			last.Repeats++
			continue
		}
		last = &peerpb.LinkAnswer{Code: uint32(a.Code), Detail: a.Detail}
		for _, p := range a.Positions {
			last.Positions = append(last.Positions, &peerpb.LinkPosition{Branch: p.Branch, Id: uint64(p.ID)})
		}
		frame.Answers = append(frame.Answers, last)
	}
	return frame
}

// decodeAnswer returns the answer that m has 1 + m.Repeats times.
func decodeAnswer(m *peerpb.LinkAnswer) forward.Answer {
	a := forward.Answer{Code: store.Code(m.GetCode()), Detail: m.GetDetail()}
	for _, p := range m.GetPositions() {
		a.Positions = append(a.Positions, store.Position{Branch: p.GetBranch(), ID: message.ID(p.GetId())})
	}
	return a
}
