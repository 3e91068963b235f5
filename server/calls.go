package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster/peer"
)

// The kinds of calls between servers. A number is never reused. The part that answers a call declares
// its question and its answer.
const (
	callHello      = 1
	callFound      = 2
	callView       = 4
	callCommands   = 6
	callClusters   = 7
	callSaved      = 8
	callLoaded     = 9
	callFeatures   = 10
	callMade       = 11
	callShortage   = 12
	callReadmit    = 13
	callRescue     = 14
	callRealmEpoch = 15
	callRealmEnd   = 16
	callCopyState  = 18
	callStatePiece = 19
	callParts      = 20
	callMove       = 21
	callStoreMove  = 22
	callConfirm    = 23
	callHeld       = 30
	callRevision   = 31
	callHistory    = 32
	callUsers      = 40
	callRetired    = 50
)

// peerCall is a kind of call to another server, with the question Q and the answer A. The types decide the
// encoding: none has no bytes, []byte stays as it is, a protobuf message has its own encoding, and
// all other types are JSON. An empty protobuf message arrives as nil.
type peerCall[Q, A any] uint8

// none is the question or the answer of a call that has none.
type none struct{}

// handler answers an encoded question.
type handler func(ctx context.Context, question []byte) (answer []byte, err error)

// serve makes f answer the call. Parts do that before the transport opens.
func (c peerCall[Q, A]) serve(s *Server, f func(context.Context, Q) (A, error)) {
	if s.handlers[uint8(c)] != nil {
		panic(fmt.Sprintf("peers: two parts answer call %d", c))
	}
	s.handlers[uint8(c)] = func(ctx context.Context, body []byte) ([]byte, error) {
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

// ask makes the call to a server, which may be this one.
func (c peerCall[Q, A]) ask(ctx context.Context, s *Server, server uint64, question Q) (A, error) {
	return exchange[A](question, func(body []byte) ([]byte, error) {
		if server == s.serverID() {
			return s.onCall(ctx, server, uint8(c), body)
		}
		return s.transport.Call(ctx, server, uint8(c), body)
	})
}

// askAt makes the call to the server at an address. Neither server needs an id.
func (c peerCall[Q, A]) askAt(ctx context.Context, s *Server, address string, question Q) (A, error) {
	return exchange[A](question, func(body []byte) ([]byte, error) { return s.transport.CallAddress(ctx, address, uint8(c), body) })
}

// tell makes the call to all other servers that are up, and waits for them. It ignores their errors.
func (c peerCall[Q, A]) tell(ctx context.Context, s *Server, question Q) {
	var wg sync.WaitGroup
	for _, p := range s.transport.Peers() {
		if p.Up {
			wg.Go(func() { _, _ = c.ask(ctx, s, p.Server, question) })
		}
	}
	wg.Wait()
}

// gather calls ask for all keys at the same time. It returns the answers that came without an error.
func gather[K comparable, A any](keys iter.Seq[K], ask func(K) (A, error)) map[K]A {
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

// isRefusal reports whether a server has answered a call with an error. An earlier version answers
// like that if it does not know the call.
func isRefusal(err error) bool { return errors.As(err, new(*peer.RemoteError)) }

type askerKey struct{}

// asker returns the id of the server whose call has ctx.
func asker(ctx context.Context) uint64 {
	id, _ := ctx.Value(askerKey{}).(uint64)
	return id
}

// onCall answers a server.
func (s *Server) onCall(ctx context.Context, from uint64, kind uint8, body []byte) ([]byte, error) {
	if answer := s.handlers[kind]; answer != nil {
		return answer(context.WithValue(ctx, askerKey{}, from), body)
	}
	return nil, fmt.Errorf("unknown call %d: server %s is of another version", kind, s.config.Name)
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
	case none:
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
	case none:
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
