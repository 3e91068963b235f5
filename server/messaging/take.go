package messaging

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// Take implements perdurepb.MessagesServer.
func (msg *Messaging) Take(perdurepb.Messages_TakeServer) error {
	return fault.UnknownMethod(perdurepb.Messages_Take_FullMethodName)
}
