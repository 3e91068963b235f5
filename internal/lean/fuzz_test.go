package lean

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// A frame of the type pause is not sent. It lets as many milliseconds pass as its flags say.
const pause = 0xff

// script returns the frames that a peer writes.
func script(write func(*rawPeer)) []byte {
	var b bytes.Buffer
	p := &rawPeer{Framer: http2.NewFramer(&b, nil)}
	p.settings()
	write(p)
	return b.Bytes()
}

// addSeeds adds inputs that make sense to both sides. begin sends the headers of a stream.
func addSeeds(f *testing.F, begin func(p *rawPeer, id uint32)) {
	for _, write := range []func(*rawPeer){
		func(p *rawPeer) {
			p.frame(http2.FrameData, 0, 1, 0, 0, 0, 0, 2, 'a')
			p.frame(http2.FrameData, http2.FlagDataPadded, 1, 1, 'b', 0)
			p.frame(http2.FrameData, http2.FlagDataEndStream, 3, 0, 0, 0, 0, 1, 17)
			p.grant(0, 1<<17)
			p.grant(3, 1<<17)
			p.headers(1, http2.FlagHeadersEndStream, "grpc-status", "5", "grpc-message", "a%20b", detailsHeader, "CAU")
		},
		func(p *rawPeer) {
			p.settings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 3}, http2.Setting{ID: http2.SettingHeaderTableSize},
				http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 1})
			p.frame(http2.FrameData, 0, 1, 0, 0, 0, 0, 1, 4, 0, 0, 4, 0, 0)
			p.frame(pause, 20, 0)
			p.grant(1, 9)
			p.reset(3, http2.ErrCodeRefusedStream)
			p.reset(5, http2.ErrCodeRefusedStream)
		},
		func(p *rawPeer) {
			p.frame(http2.FramePing, 0, 0, make([]byte, 8)...)
			p.frame(pause, 200, 0)
			p.frame(http2.FramePing, http2.FlagPingAck, 0, drainPing[:]...)
			p.frame(http2.FramePriority, 0, 1, 0, 0, 0, 0, 1)
			p.frame(http2.FrameHeaders, 0, 5, block(requestHeaders...)...)
			p.frame(http2.FrameContinuation, http2.FlagContinuationEndHeaders, 5, block("grpc-timeout", "10m", "a-bin", "AA")...)
			p.goAway(1)
		},
	} {
		f.Add(script(func(p *rawPeer) {
			begin(p, 1)
			begin(p, 3)
			write(p)
		}))
	}
}

// play sends the input frame by frame, and checks the bounds of c after each. The output must be valid frames.
func play(t *testing.T, far net.Conn, input []byte, c func() *conn) {
	var reading sync.WaitGroup
	defer reading.Wait()
	defer far.Close()
	reading.Go(func() {
		for p := newRawPeer(far); ; {
			p.SetMaxReadFrameSize(maxFrame)
			if _, err := p.ReadFrame(); err != nil {
				if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrClosedPipe) && !errors.Is(err, io.ErrUnexpectedEOF) {
					t.Errorf("the output is wrong: %v", err)
				}
				return
			}
		}
	})
	for len(input) > 0 {
		n := len(input)
		if h, err := http2.ReadFrameHeader(bytes.NewReader(input)); err == nil && h.Type == pause {
			time.Sleep(time.Duration(h.Flags) * time.Millisecond)
			input = input[frameHeaderLen:]
			continue
		} else if err == nil {
			n = min(n, frameHeaderLen+int(h.Length))
		}
		if _, err := far.Write(input[:n]); err != nil {
			return
		}
		input = input[n:]
		synctest.Wait()
		if c := c(); c != nil {
			c.check(t)
		}
	}
}

// check checks a connection whose goroutines all wait.
func (c *conn) check(t *testing.T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	scheduled := 0
	for _, s := range c.streams {
		if s.scheduled {
			scheduled++
		}
		if s.credit < 0 || s.in.size+s.credit > c.StreamWindow+c.MaxReceive || s.window > maxWindow {
			t.Errorf("stream %d holds %d bytes, and has the windows %d and %d", s.id, s.in.size, s.credit, s.window)
		}
		if !s.scheduled && (s.queue.size > 0 && s.window > 0 || s.first != nil || s.mustClose()) {
			t.Errorf("stream %d is stuck", s.id)
		}
	}
	if c.window < 0 || len(c.out.b) > outFull || scheduled != len(c.ready) || scheduled > 0 && c.window > 0 || c.server && len(c.streams) > 3 {
		t.Errorf("%d of %d streams wait for their turn; the window is %d, and the buffer has %d bytes", len(c.ready), len(c.streams), c.window, len(c.out.b))
	}
}

// zeros is the memory of the large messages.
var zeros = make([]byte, 1<<17)

func FuzzServer(f *testing.F) {
	addSeeds(f, func(p *rawPeer, id uint32) { p.headers(id, 0, requestHeaders...) })
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			s := NewServer(ServerOptions{Options: options, MaxStreams: 3, Unknown: func(_ any, s grpc.ServerStream) error {
				for { // the first byte of a request says how large its answer is
					var request []byte
					if err := s.RecvMsg(&request); err != nil || len(request) == 0 {
						return err
					}
					answer := zeros[:1<<(request[0]%18)]
					if err := s.SendMsg(&answer); err != nil {
						return err
					}
				}
			}})
			defer s.Stop()
			defer time.AfterFunc(100*time.Millisecond, s.GracefulStop).Stop()
			near, far := net.Pipe()
			socket := NewSocket(near)
			s.Serve(Replay([]byte(http2.ClientPreface), socket), socket, nil, nil)
			c := (&rig{server: s}).conns()[0]
			play(t, far, input, func() *conn { return &c.conn })
		})
	})
}

func FuzzClient(f *testing.F) {
	addSeeds(f, func(p *rawPeer, id uint32) {
		if id == 1 {
			p.headers(id, 0, answerHeaders...)
		}
	})
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			unused := make(chan net.Conn, 1)
			unused <- near
			client := NewClient("server", ClientOptions{
				Options: options, Credentials: insecure.NewCredentials(), MaxSend: largest, Connect: grpc.ConnectParams{MinConnectTimeout: time.Hour},
				Dial: func(ctx context.Context, _ string) (net.Conn, error) {
					select {
					case c := <-unused:
						return c, nil
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				},
			})
			var calls sync.WaitGroup
			defer calls.Wait()
			defer client.Close()
			var call func(sizes ...int)
			call = func(sizes ...int) {
				s, err := client.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: len(sizes) > 1, ServerStreams: len(sizes) > 1}, streamMethod)
				if err != nil {
					return
				}
				if len(sizes) > 1 {
					calls.Go(func() { call(3) })
				}
				calls.Go(func() {
					for _, n := range sizes {
						m := zeros[:n]
						_ = s.SendMsg(&m) // RecvMsg has the reason
					}
				})
				for err == nil {
					err = s.RecvMsg(new([]byte))
				}
				if _, ok := status.FromError(err); !ok && err != io.EOF {
					t.Errorf("%v is no status", err)
				}
			}
			calls.Go(func() { call(1, firstWindow-100, 200) })
			must(io.ReadFull(far, make([]byte, len(http2.ClientPreface))))
			play(t, far, input, func() *conn {
				client.mu.Lock()
				defer client.mu.Unlock()
				if client.mu.conn == nil {
					return nil
				}
				return &client.mu.conn.conn
			})
		})
	})
}
