package peer

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
)

// acceptance is a follower's answer to an append.
func acceptance(group, from, to uint64) (cluster.Envelope, *pb.Message) {
	e, m := heartbeat(group, from, to)
	m.Type, m.Index = pb.MsgAppResp.Enum(), new(uint64(9))
	return e, m
}

// exchange sends an append of a group and its answer, and returns how both have arrived.
func exchange(t *testing.T, leader, follower *node, group uint64) (appended, answered delivery) {
	t.Helper()
	from, to := leader.opts.Server, follower.opts.Server
	if e, m := entries(group, from, to, 8, []byte("x")); !leader.Send(to, e, m) {
		t.Fatal("the append is refused")
	}
	appended = await(t, follower.messages, "append")
	e, m := acceptance(group, to, from)
	if !follower.Send(from, e, m) {
		t.Fatal("the answer is refused")
	}
	answered = await(t, leader.messages, "answer")
	if e.Incarnation = follower.opts.Incarnation; answered.envelope != e || !proto.Equal(answered.message, m) {
		t.Fatalf("got %+v", answered)
	}
	return appended, answered
}

// returning waits until the answers of a group return on its append connection. Only there can they be lone.
func returning(t *testing.T, leader, follower *node, group uint64) {
	t.Helper()
	until(t, "a lone answer", func() bool {
		_, answered := exchange(t, leader, follower, group)
		return answered.lone
	})
}

func TestAnswersReturnOnTheAppendConnection(t *testing.T) {
	for name, change := range map[string]func(*Options){"plain": nil, "TLS": secureDirectly(t)} {
		t.Run(name, func(t *testing.T) {
			a, b := pair(t, change)
			returning(t, a, b, 5)
			returning(t, b, a, 6)
		})
	}
}

// holdAll makes n wait with each message of a type, until release is called. begun has a value when it does.
func holdAll(n *node, kind pb.MessageType) (begun chan struct{}, release func()) {
	begun, released := make(chan struct{}, 1), make(chan struct{})
	n.hold.Store(new(func(m *pb.Message) {
		if m.GetType() == kind {
			signal(begun)
			<-released
		}
	}))
	return begun, func() { close(released) }
}

func TestHeartbeatsPassATurnOfAnAnswer(t *testing.T) {
	a, b := pair(t, nil)
	returning(t, a, b, 5)
	begun, release := holdAll(a, pb.MsgAppResp)
	defer release()
	if e, m := acceptance(5, 2, 1); !b.peer(1).sendOn(b.peer(1).back.place(5).Load(), e, m) {
		t.Fatal("the answer is refused")
	}
	await(t, begun, "the answer to be held")
	if e, m := heartbeat(6, 2, 1); !b.Send(1, e, m) {
		t.Fatal("the heartbeat is refused")
	}
	await(t, a.messages, "heartbeat")
	if e, m := entries(5, 1, 2, 9, []byte("x")); !a.Send(2, e, m) {
		t.Fatal("the append is refused")
	}
	await(t, b.messages, "append")
}

// The answer must not arrive while the control connection holds an earlier message.
func TestAnswersThatTakeTheControlConnection(t *testing.T) {
	for name, kind := range map[string]pb.MessageType{"behind a testimony": pb.MsgReadIndexResp, "when it is silent": pb.MsgHeartbeatResp} {
		t.Run(name, func(t *testing.T) {
			a, b := pair(t, nil)
			returning(t, a, b, 5)
			begun, release := holdAll(a, kind)
			e, m := heartbeat(5, 2, 1)
			m.Type = &kind
			b.Send(1, e, m)
			await(t, begun, "the message to be held")
			if mayBeOvertaken(m) {
				until(t, "the last echo to be old", func() bool { return b.peer(1).back.of(5, b.monotonic()) == nil })
			}
			e, m = acceptance(5, 2, 1)
			b.Send(1, e, m)
			release()
			if first, second := await(t, a.messages, "message"), await(t, a.messages, "answer"); first.message.GetType() != kind || second.lone {
				t.Errorf("%v came first, and the answer is lone: %v", first.message.GetType(), second.lone)
			}
			returning(t, a, b, 5)
		})
	}
}

func TestWaysBack(t *testing.T) {
	var w waysBack
	q := newControlQueue()
	w.place(5).Store(q)
	const now = time.Hour
	for name, c := range map[string]struct {
		group                uint64
		heard, echoed, ahead time.Duration
		want                 *controlQueue
	}{
		"usual":            {5, now, now - time.Second, 0, q},
		"no append":        {6, now, now, 0, nil},
		"silent":           {5, now - echoFresh - 1, 1, 0, nil},
		"message ahead":    {5, now, now - 2, now - 1, nil},
		"at the same time": {5, now, now - 1, now - 1, nil},
	} {
		w.heard.Store(int64(c.heard))
		w.echoed.Store(int64(c.echoed))
		w.ahead.Store(int64(c.ahead))
		if got := w.of(c.group, now); got != c.want {
			t.Errorf("%s: the answer returns: %v", name, got != nil)
		}
	}
}

// The dialing side of an append connection takes only answers, and checks them as all messages.
func TestForgedAnswersAreDropped(t *testing.T) {
	a, b := pair(t, func(o *Options) { o.Accept = func(_ uint64, e cluster.Envelope) bool { return e.From != 33 } })
	returning(t, a, b, 5)
	p := b.peer(1)
	back := func(e cluster.Envelope, m *pb.Message) {
		if !p.sendOn(p.back.place(5).Load(), e, m) {
			t.Fatal("refused")
		}
	}
	back(heartbeat(5, 2, 1))
	back(entries(5, 2, 1, 1, []byte("x")))
	back(acceptance(5, 33, 1))
	back(acceptance(5, 2, 1))
	if got := await(t, a.messages, "answer"); !accepts(got.message) || got.envelope.From != 2 || a.Stats().Rejected != 3 {
		t.Errorf("got %+v, and %d were rejected", got, a.Stats().Rejected)
	}
}
