package lean

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

// conns returns the open connections of the rig's lean server.
func (r *rig) conns() (all []*serverConn) {
	s := r.server.(*Server)
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		all = append(all, c)
	}
	return all
}

// held returns the memory of a connection's buffers and inboxes.
func (c *conn) held() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.socket.mu.Lock()
	defer c.socket.mu.Unlock()
	n := cap(c.out.b) + cap(c.block.b) + cap(c.socket.mu.backlog.b)
	for _, s := range c.streams {
		for _, chunk := range s.in.chunks.All() {
			n += cap(chunk.filled)
		}
	}
	return n
}

func waits(s grpc.ServerStream) error {
	<-s.Context().Done()
	return nil
}

// floods are sent on a connection whose stream 1 is open, and is not read. Each function sends the frames of one step.
var floods = []struct {
	name    string
	want    http2.ErrCode
	steps   int  // after which the connection must have ended
	clients bool // only a client can send it
	step    func(p *rawPeer, i int)
}{
	{"calls that are reset", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, true, func(p *rawPeer, _ int) { p.reset(p.open(), http2.ErrCodeCancel) }},
	{"calls beyond the limit", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, true, func(p *rawPeer, _ int) { p.open() }},
	{"resets", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.reset(1, http2.ErrCodeCancel) }},
	{"pings", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.frame(http2.FramePing, 0, 0, make([]byte, 8)...) }},
	{"answers to pings", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) {
		p.frame(http2.FramePing, http2.FlagPingAck, 0, make([]byte, 8)...)
	}},
	{"settings", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance / settingsCost, false, func(p *rawPeer, i int) {
		p.settings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(i)})
	}},
	{"empty frames", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.frame(http2.FrameData, 0, 1) }},
	{"padding", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.frame(http2.FrameData, http2.FlagDataPadded, 1, 1, 0) }},
	{"window updates", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, i int) { p.grant(uint32(i%2), 1) }},
	{"priorities", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.frame(http2.FramePriority, 0, 1, 0, 0, 0, 0, 1) }},
	{"unknown frames", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.frame(0x77, 0, 0) }},
	{"going away", http2.ErrCodeEnhanceYourCalm, 2 * firstAllowance, false, func(p *rawPeer, _ int) { p.goAway(1) }},
	{"empty continuations", http2.ErrCodeEnhanceYourCalm, 2 * headerList / frameHeaderLen, false, func(p *rawPeer, i int) {
		p.frame([]http2.FrameType{http2.FrameHeaders, http2.FrameContinuation}[min(i, 1)], 0, 3)
	}},
	{"full continuations", http2.ErrCodeEnhanceYourCalm, 10, false, func(p *rawPeer, i int) {
		p.frame([]http2.FrameType{http2.FrameHeaders, http2.FrameContinuation}[min(i, 1)], 0, 3, block("a", strings.Repeat("\\", 16_000))...)
	}},
	{"a small block with a huge list", http2.ErrCodeEnhanceYourCalm, 1, false, func(p *rawPeer, _ int) {
		entry := append([]byte{0x40, 1, 'a', 100}, strings.Repeat("b", 100)...) // and then its index, again and again
		p.frame(http2.FrameHeaders, http2.FlagHeadersEndHeaders, 3, append(entry, bytes.Repeat([]byte{0x80 | 62}, 16_000)...)...)
	}},
	{"data beyond the window", http2.ErrCodeFlowControl, window/maxFrame + 1, false, func(p *rawPeer, _ int) {
		p.frame(http2.FrameData, 0, 1, make([]byte, maxFrame)...)
	}},
	{"tiny data beyond the window", http2.ErrCodeFlowControl, window/16 + 1, false, func(p *rawPeer, _ int) {
		p.frame(http2.FrameData, 0, 1, make([]byte, 16)...)
	}},
	{"a frame that is too large", http2.ErrCodeFrameSize, 1, false, func(p *rawPeer, _ int) { p.frame(http2.FrameData, 0, 1, make([]byte, maxFrame+1)...) }},
	{"a window that is too large", http2.ErrCodeFlowControl, 1, false, func(p *rawPeer, _ int) { p.grant(0, maxWindow) }},
}

// flood sends the steps of a flood in ten parts. It checks that c holds little meanwhile, and ends with the right code.
func flood(t *testing.T, p *rawPeer, c *conn, row int, between func()) {
	f, code := floods[row], make(chan http2.ErrCode, 1)
	go func() {
		defer close(code)
		if away, ok := p.next(http2.FrameGoAway).(*http2.GoAwayFrame); ok {
			code <- away.ErrCode
		}
	}()
	var part bytes.Buffer
	writer := &rawPeer{Framer: http2.NewFramer(&part, nil), last: p.last}
	for i := range f.steps {
		if f.step(writer, i); i%(f.steps/10+1) == 0 || i == f.steps-1 {
			_, _ = part.WriteTo(p.Conn) // the connection may have ended
			time.Sleep(5 * time.Millisecond)
			if held := c.held(); held > 2*window {
				t.Fatalf("the connection holds %d bytes", held)
			}
			between()
		}
	}
	select {
	case <-c.closed:
	default:
		t.Fatal("the connection is open")
	}
	if got := <-code; got != f.want {
		t.Errorf("the connection has ended with %v, want %v", got, f.want)
	}
}

func TestFloodsEndTheConnectionOfAServer(t *testing.T) {
	for row, f := range floods {
		t.Run(f.name, func(t *testing.T) {
			inMemory(t, true, true, func(r *rig) {
				r.start(waits)
				p := r.rawClient()
				p.open()
				time.Sleep(time.Second)
				flood(r.t, p, &r.conns()[0].conn, row, r.mustCall) // a bystander continues
			})
		})
	}
}

func TestFloodsEndTheConnectionOfAClient(t *testing.T) {
	for row, f := range floods {
		if f.clients {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			inMemory(t, true, false, func(r *rig) {
				r.listen()
				r.connect()
				r.client.Connect()
				p := r.rawServer()
				r.open()
				other := r.open()
				c := must(r.client.(*Client).pick(r.t.Context()))
				p.next(http2.FrameHeaders)
				p.headers(1, 0, answerHeaders...)
				flood(r.t, p, &c.conn, row, func() {})
				if f.name != "going away" { // that flood says that the server has not seen the stream
					wantCode(r.t, other.RecvMsg(new([]byte)), codes.Unavailable)
				}
			})
		})
	}
}

// A client may reset calls for ever if it gives them some time, and may answer each frame of the server.
func TestBusyClientIsNoFlood(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.serve(func(s grpc.ServerStream) error {
			if s.RecvMsg(new([]byte)) == nil {
				for m := random(1); s.SendMsg(m) == nil; {
					time.Sleep(time.Microsecond)
				}
			}
			return nil
		})
		p := r.rawClient()
		for range 2 * firstAllowance / maxStreams {
			for range maxStreams {
				p.open()
			}
			time.Sleep(rashReset)
			for i := range uint32(maxStreams) {
				p.reset(p.last-2*i, http2.ErrCodeCancel)
			}
		}
		p.frame(http2.FrameData, 0, p.open(), 0, 0, 0, 0, 0)
		for i := range firstAllowance {
			f := p.next(http2.FrameData)
			if f == nil {
				r.t.Fatalf("the connection has ended after %d messages", i)
			}
			p.grant(0, f.Header().Length)
			p.grant(p.last, f.Header().Length)
		}
	})
}

// allowOnly spares a test the frames that would use up the first allowance.
func (c *conn) allowOnly(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allowance, c.restored = n, c.age()
}

func TestShortTimeoutsAreNoFlood(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.start(waits)
		r.mustCall()
		r.conns()[0].allowOnly(10)
		for range 100 {
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Millisecond)
			wantCode(r.t, r.client.Invoke(ctx, streamMethod, random(1), new([]byte)), codes.DeadlineExceeded)
			cancel()
		}
		if dials := r.dials.Load(); dials != 1 {
			r.t.Errorf("the client has connected %d times", dials)
		}
	})
}

// HAProxy returns the window for each part of a frame that it has read.
func TestUpdatesForEachPacketAreNoFlood(t *testing.T) {
	const packet, size = 536, 1 << 18
	inMemory(t, true, false, func(r *rig) {
		r.listen()
		r.connect()
		r.client.Connect()
		p, s := r.rawServer(), r.open()
		must(r.client.(*Client).pick(r.t.Context())).allowOnly(10)
		wantCode(r.t, s.SendMsg(random(size)), codes.OK)
		for got := 0; got < size; {
			f := p.next(http2.FrameData)
			if f == nil {
				r.t.Fatalf("the connection has ended after %d bytes", got)
			}
			got += int(f.Header().Length)
			for n := int(f.Header().Length); n > 0; n -= packet {
				p.grant(0, uint32(min(n, packet)))
				p.grant(1, uint32(min(n, packet)))
			}
		}
	})
}

func TestClientLearnsWhyItsConnectionHasEnded(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.start(waits)
		s := r.open()
		time.Sleep(time.Second)
		r.conns()[0].allowOnly(-firstAllowance)
		wantCode(r.t, s.SendMsg(random(1)), codes.OK)
		if err := s.RecvMsg(new([]byte)); !strings.Contains(err.Error(), errFlood.what) {
			r.t.Error(err)
		}
	})
}

// pipedClient connects to the lean server without any buffer. So the server's writes wait until the client reads.
func (r *rig) pipedClient() *rawPeer {
	near, far := net.Pipe()
	r.t.Cleanup(func() { _ = far.Close() }) // a pipe has no errors
	socket, p := NewSocket(near), newRawPeer(far)
	r.server.(*Server).Serve(Replay([]byte(http2.ClientPreface), socket), socket, nil, nil)
	p.settings()
	return p
}

// The meter counts none of these answers.
func TestUnreadAnswersToWrongFramesAreFew(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.serve(waits)
		p := r.pipedClient()
		c, id := r.conns()[0], p.open()
		for range firstAllowance / 2 {
			p.grant(id, 0)
		}
		if synctest.Wait(); c.held() > 16<<10 {
			r.t.Errorf("the connection holds %d bytes", c.held())
		}
	})
}

func TestAnswerIsNoLongerForALongContentType(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		r.serve(echo)
		p := r.rawClient()
		p.headers(1, http2.FlagHeadersEndStream, append(slices.Clone(requestHeaders[:8]), "content-type", grpcType+"+"+strings.Repeat("x", 10_000))...)
		if f := p.next(http2.FrameHeaders); f.Header().Length > 100 {
			r.t.Errorf("the answer is %v", f.Header())
		}
	})
}

func TestClientThatDoesNotRead(t *testing.T) {
	for name, pings := range map[string]int{"pings at times": 1, "pings much": mostUnsent/answerWeight + 1} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, true, true, func(r *rig) {
				var sent atomic.Int64
				r.start(func(s grpc.ServerStream) error {
					for m := random(1000); s.SendMsg(m) == nil; {
						sent.Add(1000)
					}
					return nil
				})
				p := r.rawClient(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
				p.grant(0, 1<<30)
				p.open()
				time.Sleep(time.Second)
				c, minutes := r.conns()[0], 0
				for ; slices.Contains(r.conns(), c) && minutes < 100; minutes++ {
					if held := c.held(); held > 2*outMost {
						r.t.Fatalf("the connection holds %d bytes", held)
					}
					for range pings {
						p.frame(http2.FramePing, 0, 0, make([]byte, 8)...)
					}
					r.mustCall()
					time.Sleep(time.Minute)
				}
				if most := 2*(pingAfter+pingTimeout)/time.Minute + 1; minutes > int(most) || pings > 1 && minutes > 1 || sent.Load() > 2<<20 {
					r.t.Errorf("the connection has ended after %d minutes and %d bytes", minutes, sent.Load())
				}
			})
		})
	}
}

func TestHandlersOfResetStreamsCount(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		var begun atomic.Int32
		free := make(chan struct{})
		r.start(func(grpc.ServerStream) error {
			begun.Add(1)
			<-free
			return nil
		})
		p := r.rawClient()
		for range 3 * maxStreams {
			p.reset(p.open(), http2.ErrCodeCancel)
		}
		time.Sleep(time.Second)
		r.mustCall()
		before := begun.Load()
		free <- struct{}{}
		synctest.Wait()
		if close(free); before != maxStreams || begun.Load() < maxStreams+1 {
			r.t.Errorf("%d handlers have begun, and %d after one has returned", before, begun.Load())
		}
	})
}

// The length before a message costs no memory, and widens no window, until the handler reads the message.
func TestOnlyTheHandlerAcceptsALength(t *testing.T) {
	inMemory(t, true, true, func(r *rig) {
		accept := make(chan struct{})
		r.serve(func(s grpc.ServerStream) error {
			call := grpc.ServerTransportStreamFromContext(s.Context()).(transportCall)
			if err := call.ReadMessageHeader(make([]byte, prefixLen)); err != nil {
				return err
			}
			<-accept
			_, err := call.Read(1 << 30)
			return err
		})
		p := r.rawClient()
		p.next(http2.FrameWindowUpdate) // of the connection
		p.frame(http2.FrameData, 0, p.open(), 0, 1<<6, 0, 0, 0)
		var granted atomic.Uint32
		go func() {
			if f, ok := p.next(http2.FrameWindowUpdate).(*http2.WindowUpdateFrame); ok {
				granted.Store(f.Increment)
			}
		}()
		time.Sleep(time.Second)
		before := granted.Load()
		close(accept)
		time.Sleep(time.Second)
		if held := r.conns()[0].held(); before != 0 || granted.Load() < 1<<30 || held > smallest {
			r.t.Errorf("the window has grown by %d, and then by %d; the connection holds %d bytes", before, granted.Load(), held)
		}
	})
}
