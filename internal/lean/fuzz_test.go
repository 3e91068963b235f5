package lean

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// The input of a fuzz target is a row of steps of the peer. A step is one of these bytes, and its arguments. Most steps
// send valid frames, so that mutations get deep.
const (
	stepBegin    = iota // stream, timeout
	stepMessage         // stream, size, first byte
	stepEnd             // stream
	stepGrant           // stream, size
	stepSetting         // setting, size
	stepReset           // stream, code
	stepSleep           // milliseconds
	stepStall           // the peer stops reading, or continues
	stepPong            // it answers the ping of a server that stops
	stepGoAway          // stream
	stepHeader          // stream, flags, name, length, value
	stepFrame           // stream, flags, type, length, payload
	steps               // their number
	stepAndAgain = 0x80 // added to a step: the next one follows before the transport has settled

	wholeConnection = 0xf0 // as a stream; 0, 1, 2 and so on are the streams 1, 3, 5
)

var (
	fuzzOptions = func() Options {
		o := options
		o.StreamWindow, o.ConnectionWindow, o.MaxReceive = 64<<10, 128<<10, 128<<10
		return o
	}()
	// pattern is the content of all messages. A byte at a wrong place shows.
	pattern = func() []byte {
		b := make([]byte, 256+1<<17)
		for i := range b {
			b[i] = byte(i + i>>8*7 + i>>16)
		}
		return b
	}()
	headerNames = []string{"grpc-timeout", "grpc-status", "grpc-message", detailsHeader, "a-bin", "connection", "host", "grpc-encoding", ":path", "te"}
)

// content returns a message that begins with first. Its size is 0, or one of the 18 lowest powers of two.
func content(first, size byte) []byte { return pattern[first:][:1<<(size%19)/2] }

func withPrefix(dst, m []byte) []byte {
	return append(binary.BigEndian.AppendUint32(append(dst, 0), uint32(len(m))), m...)
}

// account is what has passed on one stream, or on the connection.
type account struct {
	unread, unsent []byte // what the program has yet to receive, and what the transport has yet to send
	window         int64  // without the first window
	unreported     int    // bytes that the watcher has not heard of
	handled        bool   // a handler has got the stream
	refused        bool   // by the server
	closed, reset  bool   // by the transport
}

// player is the peer. It keeps accounts of both directions, and so checks all that the transport sends and delivers.
// It is also the transport's connection, and its watcher.
type player struct {
	net.Conn // the transport's end; it only reads from it
	t        *testing.T
	server   bool                    // the transport is one
	begun    func(id uint32, of int) // a client has sent the headers of its call with that number
	far      net.Conn

	input  []byte
	peer   rawPeer
	frames bytes.Buffer // of the present step
	reader *http2.Framer

	mu       sync.Mutex
	reads    sync.Cond // stalled has changed
	stalled  bool
	output   bytes.Buffer
	accounts map[uint32]*account
	windows  []int64 // the first window of a stream: the acknowledged one, and then that of each later frame of settings
	served   uint32  // according to the last GOAWAY
}

func newPlayer(t *testing.T, server bool, input []byte) *player {
	p := &player{t: t, server: server, input: input, accounts: map[uint32]*account{}, windows: []int64{firstWindow}, served: maxStreamID}
	p.Conn, p.far = net.Pipe()
	p.reads.L, p.peer.Framer, p.reader = &p.mu, http2.NewFramer(&p.frames, nil), http2.NewFramer(nil, &p.output)
	p.peer.AllowIllegalWrites, p.reader.ReadMetaHeaders = true, hpack.NewDecoder(headerTable, nil)
	p.reader.SetMaxReadFrameSize(maxFrame)
	return p
}

func (p *player) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.stalled {
		p.reads.Wait()
	}
	p.output.Write(bytes.TrimPrefix(b, []byte(http2.ClientPreface)))
	return len(b), nil
}

func (p *player) Close() error {
	p.stall(false)
	return p.Conn.Close()
}

func (p *player) stall(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalled = on
	p.reads.Broadcast()
}

func (p *player) Receives(byte, byte, uint32, int) {}
func (p *player) Ping() [8]byte                    { return [8]byte{} }
func (p *player) Pong([8]byte)                     {}
func (p *player) Keeps(n int)                      { p.book(0, func(a *account) { a.unreported += n }) }

func (p *player) Sent(kind, _ byte, id uint32, length int) {
	if kind == byte(http2.FrameData) {
		p.book(id, func(a *account) { a.unreported -= length })
	}
}

// of returns an account. The caller has locked p.mu.
func (p *player) of(id uint32) *account {
	if p.accounts[id] == nil {
		p.accounts[id] = &account{}
	}
	return p.accounts[id]
}

func (p *player) book(id uint32, change func(*account)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(p.of(id))
}

// delivered checks a message that the program has received.
func (p *player) delivered(id uint32, m []byte) {
	p.book(id, func(a *account) {
		var ok bool
		if a.unread, ok = bytes.CutPrefix(a.unread, withPrefix(nil, m)); !ok {
			p.t.Errorf("stream %d has delivered %d bytes that the peer has not sent", id, len(m))
		}
	})
}

// take returns the next n bytes of the input, or fewer at its end.
func (p *player) take(n byte) (b []byte) {
	k := min(int(n), len(p.input))
	b, p.input = p.input[:k], p.input[k:]
	return b
}

func (p *player) next() byte {
	if b := p.take(1); len(b) > 0 {
		return b[0]
	}
	return 0
}

func (p *player) stream() uint32 {
	b := uint32(p.next())
	if b >= wholeConnection {
		return b - wholeConnection
	}
	return 1 + b%8*2
}

// step takes the arguments of a step from the input, and writes its frames to p.frames.
func (p *player) step(kind byte) {
	w, first := &p.peer, answerHeaders
	if p.server {
		first = requestHeaders
	}
	switch kind {
	case stepBegin:
		id := p.stream()
		if timeout := p.next(); timeout > 0 {
			first = append(first[:len(first):len(first)], "grpc-timeout", strconv.Itoa(int(timeout))+"m")
		}
		w.headers(id, 0, first...)
	case stepMessage:
		id, size := p.stream(), p.next()
		for rest := withPrefix(nil, content(p.next(), size)); len(rest) > 0; rest = rest[min(len(rest), maxFrame):] {
			w.frame(http2.FrameData, 0, id, rest[:min(len(rest), maxFrame)]...)
		}
	case stepEnd:
		if p.server {
			w.frame(http2.FrameData, http2.FlagDataEndStream, p.stream())
		} else {
			w.headers(p.stream(), http2.FlagHeadersEndStream, "grpc-status", "0")
		}
	case stepGrant:
		w.grant(p.stream(), 1<<(p.next()%32))
	case stepSetting:
		w.settings(http2.Setting{ID: http2.SettingID(p.next() % 8), Val: 1<<(p.next()%32) - 1})
	case stepReset:
		w.reset(p.stream(), http2.ErrCode(p.next()%16))
	case stepSleep:
		time.Sleep(time.Duration(p.next()) * 5 * time.Millisecond)
	case stepStall:
		p.stall(!p.isStalled())
	case stepPong:
		w.frame(http2.FramePing, http2.FlagPingAck, 0, drainPing[:]...)
	case stepGoAway:
		w.goAway(p.stream())
	case stepHeader:
		id, flags := p.stream(), http2.Flags(p.next())
		w.headers(id, flags, append(first[:len(first):len(first)], headerNames[int(p.next())%len(headerNames)], string(p.take(p.next())))...)
	case stepFrame:
		id, flags := p.stream(), http2.Flags(p.next())
		w.frame(http2.FrameType(p.next()%17), flags, id, p.take(p.next())...)
	}
}

func (p *player) isStalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stalled
}

// bookInput books the frames that the peer is about to send. A wrong one ends its stream or the connection, so it needs no care.
func (p *player) bookInput(frames []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(frames) > 0 {
		h := must(http2.ReadFrameHeader(bytes.NewReader(frames)))
		b, a := frames[frameHeaderLen:][:h.Length], p.of(h.StreamID)
		switch frames = frames[frameHeaderLen+len(b):]; {
		case h.Type == http2.FrameData:
			if h.Flags.Has(http2.FlagDataPadded) && len(b) > 0 && int(b[0]) < len(b) {
				b = b[1 : len(b)-int(b[0])]
			}
			a.unread = append(a.unread, b...)
		case h.Type == http2.FrameWindowUpdate && len(b) == 4:
			a.window += int64(binary.BigEndian.Uint32(b) & maxWindow)
		case h.Type == http2.FrameRSTStream && len(b) == 4 && !p.server:
			a.refused = a.refused || http2.ErrCode(binary.BigEndian.Uint32(b)) == http2.ErrCodeRefusedStream
		case h.Type == http2.FrameSettings && !h.Flags.Has(http2.FlagSettingsAck):
			window := p.windows[len(p.windows)-1]
			for ; len(b) >= 6; b = b[6:] {
				if http2.SettingID(binary.BigEndian.Uint16(b)) == http2.SettingInitialWindowSize {
					window = int64(binary.BigEndian.Uint32(b[2:]))
				}
			}
			p.windows = append(p.windows, window)
		}
	}
}

// checkOutput checks the frames that the transport has written. settled says that it has nothing more to write.
func (p *player) checkOutput(settled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.output.Len() > 0 {
		frame, err := p.reader.ReadFrame()
		if err != nil {
			p.t.Fatalf("the output is wrong: %v", err)
		}
		p.checkFrame(frame)
	}
	for id, a := range p.accounts {
		if a.handled && (a.refused || id > p.served) {
			p.t.Errorf("the server says that it has not seen stream %d, which had a handler", id)
		}
		if p.server && (a.unreported < 0 || a.unreported > 0 && settled) {
			p.t.Errorf("the watcher is wrong by %d bytes of stream %d", a.unreported, id)
		}
	}
}

func (p *player) checkFrame(frame http2.Frame) {
	h := frame.Header()
	a, all := p.of(h.StreamID), p.of(0)
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		if f.IsAck() {
			p.windows = p.windows[1:]
		}
	case *http2.GoAwayFrame:
		p.served = f.LastStreamID
	case *http2.RSTStreamFrame:
		a.reset, a.refused = true, a.refused || f.ErrCode == http2.ErrCodeRefusedStream
	case *http2.MetaHeadersFrame:
		if !p.server {
			p.begun(h.StreamID, must(strconv.Atoi(f.PseudoValue("path")[1:])))
		}
	case *http2.DataFrame:
		var ok bool
		if a.unsent, ok = bytes.CutPrefix(a.unsent, f.Data()); !ok {
			p.t.Errorf("%v has bytes that the program has not sent", h)
		}
		a.window, all.window, a.unreported = a.window-int64(h.Length), all.window-int64(h.Length), a.unreported+int(h.Length)
		if h.Length > 0 && (a.window+p.windows[0] < 0 || all.window+firstWindow < 0) {
			p.t.Errorf("%v exceeds a window", h)
		}
	}
	if h.Type == http2.FrameData || h.Type == http2.FrameHeaders {
		if a.closed || a.reset {
			p.t.Errorf("%v follows the end of its stream", h)
		}
		if a.closed = h.Flags.Has(http2.FlagDataEndStream); a.closed && len(a.unsent) > 0 {
			p.t.Errorf("%v ends its stream %d bytes too early", h, len(a.unsent))
		}
	}
}

// play plays the input. It checks the output and the state of c whenever the transport has settled.
func (p *player) play(c func() *conn) {
	defer p.far.Close()
	p.peer.settings()
	for kind, ended := byte(0), false; ; p.step(kind &^ stepAndAgain % steps) {
		if ended = len(p.input) == 0; p.frames.Len() > 0 {
			p.bookInput(p.frames.Bytes())
			_, err := p.frames.WriteTo(p.far)
			ended = ended || err != nil
		}
		if ended {
			p.stall(false)
		}
		if kind&stepAndAgain == 0 || ended {
			synctest.Wait()
			open := c()
			p.checkOutput(open != nil && open.check(p.t, p.isStalled()))
		}
		if kind = p.next(); ended {
			return
		}
	}
}

// check checks a connection whose goroutines all wait. It reports whether the connection is open, and has written all that it can.
func (c *conn) check(t *testing.T, stalled bool) bool {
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
			t.Errorf("the sender of stream %d is stuck", s.id)
		}
		if s.wanted > 0 && (s.in.size >= s.wanted || s.in.size+s.credit < s.wanted || s.ended != nil) {
			t.Errorf("the receiver of stream %d is stuck", s.id)
		}
	}
	waiting := len(c.out.b) > 0 && !c.corked || scheduled > 0 && c.window > 0
	if c.window < 0 || len(c.out.b) > outFull || scheduled != len(c.ready) || waiting && !stalled || c.server && len(c.streams) > 3 {
		t.Errorf("%d of %d streams wait for their turn; the window is %d, and the buffer has %d bytes", len(c.ready), len(c.streams), c.window, len(c.out.b))
	}
	return c.err == nil && !stalled
}

// addSeeds adds inputs that make sense to both sides.
func addSeeds(f *testing.F) {
	const data, headers, ping, continuation = byte(http2.FrameData), byte(http2.FrameHeaders), byte(http2.FramePing), byte(http2.FrameContinuation)
	for _, seed := range [][]byte{
		{
			stepBegin, 1, 0, stepFrame, 0, 0, data, 6, 0, 0, 0, 0, 2, 'a', stepFrame, 0, byte(http2.FlagDataPadded), data, 3, 1, 'b', 0,
			stepMessage, 1, 18, 18, stepEnd, 1, stepGrant, wholeConnection, 18, stepGrant, 1, 17, stepGrant, 0, 17,
			stepHeader, 0, byte(http2.FlagHeadersEndStream), 3, 3, 'C', 'A', 'U',
		},
		{
			stepSetting, byte(http2.SettingInitialWindowSize), 2, stepSetting, byte(http2.SettingHeaderTableSize), 0, stepMessage, 0, 1, 4,
			stepSleep, 4, stepGrant, 0, 3, stepReset, 1, byte(http2.ErrCodeRefusedStream), stepReset, 2, byte(http2.ErrCodeRefusedStream),
			stepSetting, byte(http2.SettingMaxConcurrentStreams), 1,
		},
		{
			stepFrame, wholeConnection, 0, ping, 8, 0, 0, 0, 0, 0, 0, 0, 0, stepBegin, 1, 150, stepSleep, 40, stepPong, stepBegin, 2, 0,
			stepMessage, 0, 3, 3, stepEnd, 0, stepGoAway, 0, stepSleep, 255,
		},
		{
			stepGrant, wholeConnection, 20, stepSetting, byte(http2.SettingInitialWindowSize), 20, stepStall, stepBegin, 1, 0,
			stepAndAgain | stepMessage, 0, 16, 18, stepMessage, 1, 15, 18, stepReset, 0, 8, stepStall, stepEnd, 1,
			stepFrame, 2, 0, headers, 1, 0x83, stepFrame, 2, byte(http2.FlagContinuationEndHeaders), continuation, 1, 0x86,
		},
	} {
		f.Add(append([]byte{stepBegin, 0, 0}, seed...))
	}
}

func FuzzServer(f *testing.F) {
	addSeeds(f)
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			p := newPlayer(t, true, input)
			s := NewServer(ServerOptions{Options: fuzzOptions, MaxStreams: 3, Unknown: func(_ any, s grpc.ServerStream) error {
				id := s.(*serverCall).id
				p.book(id, func(a *account) {
					if a.handled {
						t.Errorf("stream %d has a second handler", id)
					}
					a.handled = true
				})
				for { // the first byte of a request says how large its answer is
					var request []byte
					if err := s.RecvMsg(&request); err != nil {
						return err
					}
					if p.delivered(id, request); len(request) == 0 {
						return nil
					}
					answer := content(byte(id), request[0])
					p.book(id, func(a *account) { a.unsent = withPrefix(a.unsent, answer) })
					if err := s.SendMsg(&answer); err != nil {
						return err
					}
				}
			}})
			defer s.Stop()
			defer time.AfterFunc(100*time.Millisecond, s.GracefulStop).Stop()
			socket := NewSocket(p)
			s.Serve(Replay([]byte(http2.ClientPreface), socket), socket, nil, p)
			c := (&rig{server: s}).conns()[0]
			p.play(func() *conn { return &c.conn })
		})
	})
}

func FuzzClient(f *testing.F) {
	addSeeds(f)
	// Each call begins the next one. The last one is unary.
	messages := [][][]byte{{content(1, 1), pattern[:firstWindow-100], content(2, 9)}, {content(3, 0), content(4, 4)}, {content(5, 3)}}
	sent := make([][]byte, len(messages))
	for k, all := range messages {
		for _, m := range all {
			sent[k] = withPrefix(sent[k], m)
		}
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			p, before := newPlayer(t, false, input), map[int][]uint32{}
			p.begun = func(id uint32, k int) {
				if n := len(before[k]); n > 1 || n == 1 && !p.of(before[k][0]).refused {
					t.Errorf("stream %d repeats the call of %v", id, before[k])
				}
				before[k], p.of(id).unsent = append(before[k], id), sent[k]
			}
			unused := make(chan net.Conn, 1)
			unused <- p
			client := NewClient("server", ClientOptions{
				Options: fuzzOptions, Credentials: insecure.NewCredentials(), MaxSend: largest, Connect: grpc.ConnectParams{MinConnectTimeout: time.Hour},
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
			var call func(k int)
			call = func(k int) {
				streams := k+1 < len(messages)
				s, err := client.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: streams, ServerStreams: streams}, "/"+strconv.Itoa(k))
				if err != nil {
					return
				}
				if streams {
					calls.Go(func() { call(k + 1) })
				}
				calls.Go(func() {
					for _, m := range messages[k] {
						_ = s.SendMsg(&m) // RecvMsg has the reason
					}
					_ = s.CloseSend() // it has no errors
				})
				for err == nil {
					var m []byte
					if err = s.RecvMsg(&m); err == nil {
						p.delivered(s.(*clientCall).stream.Load().id, m)
					}
				}
				if _, ok := status.FromError(err); !ok && err != io.EOF {
					t.Errorf("%v is no status", err)
				}
			}
			calls.Go(func() { call(0) })
			p.play(func() *conn {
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
