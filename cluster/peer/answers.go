package peer

import (
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// echoFresh is how long an echo shows that the control connection works: more than two of the longest beats.
const echoFresh = 5 * cluster.Beat

// waysBack decides whether a follower's answer may return on the connection of the append. There it carries TCP's
// acknowledgement, and its receiver may run the leader's turn. The answer takes the control connection in two cases:
//
//   - That connection is silent. The leader then hears no answers to its heartbeats, and delivers nothing. Answers
//     on another way would keep it from stepping down.
//   - The answer could overtake another message. A testimony, for example, must stop a leader before that leader commits.
//     The echo of a later clock proves that the message has arrived.
//
// Times are on the transport's monotonic clock.
type waysBack struct {
	// queues has the connection that has brought the last append of a group. Groups that share a place may take
	// each other's connection.
	queues [256]atomic.Pointer[controlQueue]

	heard  atomic.Int64 // when the last echo came
	echoed atomic.Int64 // its clock has followed all messages that were queued before this time
	ahead  atomic.Int64 // when the last message was queued that no answer may overtake
}

// accepts reports whether m says that a follower has accepted an append.
func accepts(m *pb.Message) bool { return m.GetType() == pb.MsgAppResp && !m.GetReject() }

// mayBeOvertaken reports whether an answer may arrive before this earlier message of the control connection.
func mayBeOvertaken(m *pb.Message) bool {
	t := m.GetType()
	return accepts(m) || t == pb.MsgHeartbeat || t == pb.MsgHeartbeatResp || t == pb.MsgReadIndex
}

func (w *waysBack) place(group uint64) *atomic.Pointer[controlQueue] {
	return &w.queues[group%uint64(len(w.queues))]
}

// of returns the queue for an answer of a group, or nil. The queue may be closed.
func (w *waysBack) of(group uint64, now time.Duration) *controlQueue {
	if now-time.Duration(w.heard.Load()) > echoFresh || w.echoed.Load() <= w.ahead.Load() {
		return nil
	}
	return w.place(group).Load()
}

// writeAnswers gives an accepted append connection its queue of answers, and a writer. stop closes the connection.
func (p *peer) writeAnswers(l *line) (stop func()) {
	l.answers = newControlQueue()
	l.answers.setOpen(true, l.quickWriter())
	done := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		defer l.Close() // ends the read
		defer l.answers.setOpen(false, nil)
		for {
			select {
			case <-done:
				return
			case <-l.answers.wake:
			}
			if err := p.writeWaiting(l, l.answers, false); err != nil {
				p.note(err)
				return
			}
		}
	})
	return func() {
		close(done)
		l.Close() // ends a write that waits
		writer.Wait()
	}
}

// hearAnswers reads a dialed append connection until it ends.
// It returns nil after endAppends, because the control connection reports that cause.
func (p *peer) hearAnswers(l *line) error {
	for {
		_, payload, err := l.in.next(oneOf(frameControl), false)
		if timedOut(err) {
			return nil
		} else if err != nil {
			return ended(err, 0)
		}
		if err := p.deliver(l, answerTraffic, payload, nil); err != nil {
			return err
		}
	}
}
