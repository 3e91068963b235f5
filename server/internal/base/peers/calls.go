package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster/peer"
)

// The kinds of calls between servers. A number is never reused. The part that answers a call declares
// its question and its answer.
const (
	CallHello       = 1
	CallFound       = 2
	CallView        = 4
	CallCommands    = 6
	CallClusters    = 7
	CallSaved       = 8
	CallLoaded      = 9
	CallFeatures    = 10
	CallMade        = 11
	CallShortage    = 12
	CallReadmit     = 13
	CallRescue      = 14
	CallRealmEpoch  = 15
	CallRealmEnd    = 16
	CallCopyState   = 18
	CallStatePiece  = 19
	CallParts       = 20
	CallMove        = 21
	CallStoreMove   = 22
	CallConfirm     = 23
	CallChosen      = 24
	CallHeld        = 30
	CallRevision    = 31
	CallHistory     = 32
	CallClose       = 33
	CallUsers       = 40
	CallSaveView    = 41
	CallRetired     = 50
	CallReport      = 60
	CallSamples     = 61
	CallExchange    = 70
	CallOtherRealm  = 71
	CallSurvey      = 72
	CallInstall     = 73
	CallSiteStates  = 80
	CallSiteForks   = 81
	CallSiteLacks   = 82
	CallSiteCrossed = 83
	CallSiteMark    = 84
	CallListSites   = 85
	CallSiteRepeats = 86
	CallSiteEnds    = 88 // release 0.6 has used 87
	CallRecall      = 90
	CallLend        = 95
	CallVerify      = 96
	CallLeaders     = 97
	CallHung        = 98
	CallRoom        = 99
	CallMatching    = 100
	CallDisk        = 110
	CallPeak        = 111
)

// Call is a kind of call to another server, with the question Q and the answer A. The types decide the
// encoding: none has no bytes, []byte stays as it is, a protobuf message has its own encoding, and
// all other types are JSON. An empty protobuf message arrives as nil.
type Call[Q, A any] uint8

// None is the question or the answer of a call that has none.
type None struct{}

// handler answers an encoded question.
type handler func(ctx context.Context, question []byte) (answer []byte, err error)

// Serve makes f answer the call. Parts do that before the transport opens.
func (c Call[Q, A]) Serve(ps *Peers, f func(context.Context, Q) (A, error)) {
	if ps.handlers[uint8(c)] != nil {
		panic(fmt.Sprintf("peers: two parts answer call %d", c))
	}
	ps.handlers[uint8(c)] = func(ctx context.Context, body []byte) ([]byte, error) {
		question, err := decode[Q](body)
		if err != nil {
			return nil, err
		}
		answer, err := f(ctx, question)
		if err != nil {
			return nil, err
		}
		return encode(answer)
	}
}

// Ask makes the call to a server, which may be this one.
func (c Call[Q, A]) Ask(ctx context.Context, ps *Peers, server uint64, question Q) (A, error) {
	return exchange[A](question, func(body []byte) ([]byte, error) {
		if server == ps.process.ServerID() {
			return ps.onCall(ctx, server, uint8(c), body)
		}
		if err := ps.cutOff(server); err != nil {
			return nil, err
		}
		return ps.Transport.Call(ctx, server, uint8(c), body)
	})
}

// AskAt makes the call to the server at an address. Neither server needs an id.
func (c Call[Q, A]) AskAt(ctx context.Context, ps *Peers, address string, question Q) (A, error) {
	return exchange[A](question, func(body []byte) ([]byte, error) { return ps.Transport.CallAddress(ctx, address, uint8(c), body) })
}

// AskAcross is AskAt for a server of another realm.
func (c Call[Q, A]) AskAcross(ctx context.Context, ps *Peers, address string, question Q) (A, error) {
	return exchange[A](question, func(body []byte) ([]byte, error) { return ps.Transport.CallAcross(ctx, address, uint8(c), body) })
}

// Tell makes the call to all other servers that are up, and waits for them. It ignores their errors.
func (c Call[Q, A]) Tell(ctx context.Context, ps *Peers, question Q) {
	var wg sync.WaitGroup
	for _, p := range ps.Transport.Peers() {
		if p.Up {
			wg.Go(func() { _, _ = c.Ask(ctx, ps, p.Server, question) })
		}
	}
	wg.Wait()
}

// Gather calls ask for all keys at the same time. It returns the answers that came without an error.
func Gather[K comparable, A any](keys iter.Seq[K], ask func(K) (A, error)) map[K]A {
	var mu sync.Mutex
	var wg sync.WaitGroup
	answers := map[K]A{}
	for key := range keys {
		wg.Go(func() {
			if a, err := ask(key); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[key] = a
			}
		})
	}
	wg.Wait()
	return answers
}

// IsRefusal reports whether a server has answered a call with an error, as it does if it does not know the call.
func IsRefusal(err error) bool { return errors.As(err, new(*peer.RemoteError)) }

type askerKey struct{}

// Asker returns the id of the server whose call has ctx.
func Asker(ctx context.Context) uint64 {
	id, _ := ctx.Value(askerKey{}).(uint64)
	return id
}

type callerKey struct{}

// Caller describes the server whose call has ctx. remote is false if this server has asked itself.
func Caller(ctx context.Context) (from peer.PeerIdentity, remote bool) {
	from, remote = ctx.Value(callerKey{}).(peer.PeerIdentity)
	return from, remote
}

// onCall answers a server.
func (ps *Peers) onCall(ctx context.Context, from uint64, kind uint8, body []byte) ([]byte, error) {
	if answer := ps.handlers[kind]; answer != nil {
		return answer(context.WithValue(ctx, askerKey{}, from), body)
	}
	return nil, fmt.Errorf("unknown call %d: server %s is of another version", kind, ps.process.Name)
}

func exchange[A any](question any, send func([]byte) ([]byte, error)) (answer A, err error) {
	body, err := encode(question)
	if err == nil {
		body, err = send(body)
	}
	if err != nil {
		return answer, err
	}
	return decode[A](body)
}

func encode(v any) ([]byte, error) {
	switch v := v.(type) {
	case None:
		return nil, nil
	case []byte:
		return v, nil
	case proto.Message:
		return proto.Marshal(v)
	}
	return json.Marshal(v)
}

func decode[T any](body []byte) (zero T, err error) {
	var v T
	switch m := any(v).(type) {
	case None:
	case []byte:
		v = any(body).(T)
	case proto.Message:
		if len(body) > 0 {
			m = m.ProtoReflect().New().Interface()
			v, err = m.(T), proto.Unmarshal(body, m)
		}
	default:
		err = json.Unmarshal(body, &v)
	}
	if err != nil {
		return zero, err
	}
	return v, nil
}

// StatusTimeout bounds the questions to other servers within a status.
const StatusTimeout = 500 * time.Millisecond
