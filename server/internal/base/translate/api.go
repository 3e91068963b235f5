package translate

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/service"
)

// Durability returns a durability for the API.
func Durability(d realm.Durability) perdurepb.Durability {
	switch d {
	case realm.Memory:
		return perdurepb.Durability_DURABILITY_MEMORY
	case realm.Async:
		return perdurepb.Durability_DURABILITY_ASYNC
	}
	return perdurepb.Durability_DURABILITY_SYNC
}

// Problems returns the problems of a definition for the API.
func Problems(ps []realm.Problem) []*perdurepb.Problem {
	out := make([]*perdurepb.Problem, len(ps))
	for i, p := range ps {
		out[i] = &perdurepb.Problem{Line: int32(p.Line), Column: int32(p.Column), Path: p.Path, Message: p.Message, Warning: p.Warning}
	}
	return out
}

// Start returns where a durable begins, as a part of a command. It returns nil for nil.
func Start(from *perdurepb.From) *statepb.Start {
	if from == nil {
		return nil
	}
	return &statepb.Start{Id: from.GetId(), Time: from.GetTime()}
}

// Stuck returns nil if no key is stuck. It leaves out the key, which is a part of a message.
func Stuck(x service.Stuck) *perdurepb.StuckKeys {
	if x == (service.Stuck{}) {
		return nil
	}
	return &perdurepb.StuckKeys{Count: x.Keys, MessageId: uint64(x.First), Waiting: x.Waiting, ForMs: uint64(x.For / 1e6), Full: x.Full}
}

// UntilText returns the end of a read-only time for the API, or "" if it has none.
func UntilText(at int64) string {
	if at == 0 {
		return ""
	}
	return time.Unix(0, at).UTC().Format(time.RFC3339)
}

// The states of a member in the answer to ForceQuorum.
const (
	MemberWhole   = "has its data"
	MemberLost    = "may have forgotten"
	MemberMissing = "missing"
)
