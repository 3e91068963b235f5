package lean

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
)

// request waits for a whole unary call, and returns its stream and its message.
func (p *rawPeer) request() (stream uint32, message []byte) {
	for stream = p.next(http2.FrameHeaders).Header().StreamID; ; {
		f := p.next(http2.FrameData).(*http2.DataFrame)
		if message = append(message, f.Data()...); f.StreamEnded() {
			return stream, message
		}
	}
}

// answer returns the message of the next call.
func (p *rawPeer) answer() {
	id, message := p.request()
	p.headers(id, 0, answerHeaders...)
	p.frame(http2.FrameData, 0, id, message...)
	p.headers(id, http2.FlagHeadersEndStream, "grpc-status", "0")
}

// A client begins a call again only if the server says that it has not seen it. The lean client and grpc-go's agree
// on that, and on the code of each failure.
func TestClientsAgreeOnFailures(t *testing.T) {
	type row struct {
		want  codes.Code
		dials int32
		serve func(r *rig, p *rawPeer, id uint32)
	}
	reset := func(code http2.ErrCode, want codes.Code) row {
		return row{want, 1, func(_ *rig, p *rawPeer, id uint32) { p.reset(id, code) }}
	}
	only := func(want codes.Code, pairs ...string) row {
		return row{want, 1, func(_ *rig, p *rawPeer, id uint32) { p.headers(id, http2.FlagHeadersEndStream, pairs...) }}
	}
	data := func(want codes.Code, flags http2.Flags, payload ...byte) row {
		return row{want, 1, func(_ *rig, p *rawPeer, id uint32) {
			p.headers(id, 0, answerHeaders...)
			p.frame(http2.FrameData, flags, id, payload...)
			p.headers(id, http2.FlagHeadersEndStream, "grpc-status", "0")
		}}
	}
	for name, row := range map[string]row{
		"refused once": {codes.OK, 1, func(_ *rig, p *rawPeer, id uint32) {
			p.reset(id, http2.ErrCodeRefusedStream)
			p.answer()
		}},
		"refused twice": {codes.Unavailable, 1, func(_ *rig, p *rawPeer, id uint32) {
			p.reset(id, http2.ErrCodeRefusedStream)
			id, _ = p.request()
			p.reset(id, http2.ErrCodeRefusedStream)
		}},
		"going away before the call": {codes.OK, 2, func(r *rig, p *rawPeer, _ uint32) {
			p.goAway(0)
			r.rawServer().answer()
		}},
		"going away for good before the call": {codes.Unavailable, 2, func(r *rig, p *rawPeer, _ uint32) {
			_ = r.listener.Close() // it is open
			p.goAway(0)
		}},
		"going away after the call": {codes.Unavailable, 1, func(_ *rig, p *rawPeer, id uint32) {
			p.goAway(id)
			_ = p.Close() // it is open
		}},
		"closed":            {codes.Unavailable, 1, func(_ *rig, p *rawPeer, _ uint32) { _ = p.Close() }},
		"a wrong frame":     {codes.Unavailable, 1, func(_ *rig, p *rawPeer, _ uint32) { p.frame(http2.FramePing, 0, 0, 1) }},
		"cancelled":         reset(http2.ErrCodeCancel, codes.Canceled),
		"reset":             reset(http2.ErrCodeNo, codes.Internal),
		"calmed":            reset(http2.ErrCodeEnhanceYourCalm, codes.ResourceExhausted),
		"bad gateway":       only(codes.Unavailable, ":status", "502", "content-type", "text/html"),
		"not found":         only(codes.Unimplemented, ":status", "404"),
		"a page":            only(codes.Unknown, ":status", "200", "content-type", "text/html"),
		"no status of HTTP": only(codes.Internal, "a", "b"),
		"no status":         only(codes.Unknown, answerHeaders...),
		"a proxy's status":  only(codes.Unavailable, ":status", "204", "content-type", grpcType, "grpc-status", "14", "grpc-message", "100%"),
		"wrong details":     only(codes.Internal, ":status", "200", "content-type", grpcType, "grpc-status", "5", detailsHeader, "CAc="),
		"no trailers":       data(codes.Internal, http2.FlagDataEndStream, 0, 0, 0, 0, 0),
		"half a message":    data(codes.Internal, 0, 0, 0, 0, 0, 2, 1),
		"compressed":        data(codes.Internal, 0, 1, 0, 0, 0, 0),
		"padded":            data(codes.OK, http2.FlagDataPadded, 2, 0, 0, 0, 0, 3, 'a', 'b', 'c', 0, 0),
	} {
		for transport, lean := range map[string]bool{"lean": true, "grpc-go": false} {
			t.Run(name+"/"+transport, func(t *testing.T) {
				inMemory(t, lean, false, func(r *rig) {
					r.listen()
					r.connect()
					request, answer, ended := []byte("abc"), []byte(nil), make(chan error)
					ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute) // a further attempt gets no answer
					defer cancel()
					go func() { ended <- r.client.Invoke(ctx, unaryMethod, &request, &answer) }()
					p := r.rawServer()
					id, _ := p.request()
					row.serve(r, p, id)
					err := <-ended
					if wantCode(r.t, err, row.want); r.dials.Load() != row.dials || err == nil && !bytes.Equal(answer, request) {
						r.t.Errorf("the answer is %q, after %d dials", answer, r.dials.Load())
					}
				})
			})
		}
	}
}

// The sender and the receiver of a refused stream both notice. The second stream gets each message once.
func TestRefusedStreamKeepsItsMessages(t *testing.T) {
	inMemory(t, true, false, func(r *rig) {
		r.listen()
		r.connect()
		opened, ended := make(chan grpc.ClientStream), make(chan error)
		go func() { opened <- r.open() }()
		p, s := r.rawServer(), <-opened
		go func() { ended <- s.RecvMsg(new([]byte)) }()
		synctest.Wait()
		var want []byte
		for i := range byte(10) {
			if want = append(want, 0, 0, 0, 0, 1, i); i == 3 {
				p.goAway(0)
			}
			sent := make(chan error, 1)
			go func() { sent <- s.SendMsg(&[]byte{i}) }()
			if i == 4 { // this one waits for the new connection
				p = r.rawServer()
			}
			if err := <-sent; err != nil {
				r.t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		wantCode(r.t, s.CloseSend(), codes.OK)
		id, got := p.request()
		if p.reset(id, http2.ErrCodeCancel); !bytes.Equal(got, want) {
			r.t.Errorf("got % x", got)
		}
		wantCode(r.t, <-ended, codes.Canceled)
	})
}

func TestServerThatSendsNoSettings(t *testing.T) {
	inMemory(t, true, false, func(r *rig) {
		r.listen()
		r.connect()
		began := time.Now()
		if wantCode(r.t, r.call(1), codes.Unavailable); time.Since(began) != time.Minute {
			r.t.Errorf("the attempt has taken %v", time.Since(began))
		}
	})
}

func TestLastStreamRetiresItsConnection(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.start(echo)
		r.mustCall()
		c := must(r.client.(*Client).pick(r.t.Context()))
		c.mu.Lock()
		c.last = maxStreamID - 2
		c.mu.Unlock()
		s := r.open()
		if state := r.client.GetState(); state != connectivity.Idle {
			r.t.Errorf("the client is %v", state)
		}
		r.mustCall()
		wantCode(r.t, exchange(s, 10), codes.OK)
		wantCode(r.t, s.CloseSend(), codes.OK)
		<-c.closed
	})
}

func TestUnknownCallOptionIsRefused(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.start(echo)
		wantCode(r.t, r.client.Invoke(r.t.Context(), unaryMethod, random(1), new([]byte), grpc.WaitForReady(true)), codes.Internal)
	})
}
