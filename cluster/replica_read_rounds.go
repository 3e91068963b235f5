package cluster

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// For each confirmed read, Raft asks all followers whether it still leads. That question is a heartbeat with a context.
// A majority's answers are enough, and each further one costs two packets and two wake-ups.
//
// So the leader keeps the question for a spare, and a later question replaces it. Raft sees only a slow or lossy network, and still
// counts the answers itself. The spares are the followers whose last answers took longest. One that owes an answer makes no other one a spare.
//
// For example, B is quicker than C, and answers all questions. Then B fails. One read waits for keepFor, and C gets the later questions at once.

// question is a follower's part in confirmed reads.
type question struct {
	kept *pb.Message
	due  int64 // Mono; of kept
	last int64 // Mono beyond which due does not move: the question may stand for a regular heartbeat
	owed int64 // Mono of the first question that has left and has no answer, or 0
	took int64 // how long its last answer took
}

// isQuestion reports whether Raft sends a message for a confirmed read. The message has no quiet note yet.
func isQuestion(m *pb.Message) bool { return m.GetType() == pb.MsgHeartbeat && len(m.GetContext()) > 0 }

// ask appends a question to out, unless it is for a spare. Without voters, no follower is a spare.
func (fs *followers) ask(m *pb.Message, voters []uint64, now Now, out []*pb.Message) []*pb.Message {
	f := fs.of(m.GetTo())
	q := &f.question
	if q.kept == nil {
		q.last = now.Mono + int64(keepMost)
	}
	q.kept, q.due = m, min(now.Mono+int64(keepFor), q.last)
	ahead := 0
	for i := range fs.all {
		other := &fs.all[i]
		quicker := other.question.took < q.took || other.question.took == q.took && other.isAhead(f)
		if quicker && slices.Contains(voters, other.id) && !other.question.late(now) {
			ahead++
		}
	}
	if slices.Contains(voters, f.id) && ahead >= len(voters)/2 {
		return out
	}
	return q.send(now, out)
}

// answered records an answer.
func (q *question) answered(now Now) {
	if q.owed != 0 {
		q.took, q.owed = now.Mono-q.owed, 0
	}
}

// late reports whether the follower has not answered the question of an earlier turn.
func (q *question) late(now Now) bool { return q.owed != 0 && q.owed < now.Mono }

// send appends the kept question to out.
func (q *question) send(now Now, out []*pb.Message) []*pb.Message {
	out = append(out, q.kept)
	*q = question{owed: earliest(q.owed, now.Mono), took: q.took}
	return out
}
