package greedy

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/lean"
)

// HTTP/2 frame types, flags and settings that a greedy client needs.
const (
	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameSettings     = 4
	frameContinuation = 9

	endStream  = 1
	endHeaders = 4

	settingWindow = 4 // of a stream, for what the server sends

	preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

	// patience is how long a write may block. A server may stop reading.
	patience = 2 * time.Second
)

// wire is a connection that writes HTTP/2 frames as it likes, and reads nothing unless told.
type wire struct {
	net.Conn
	lean    bool   // it asks for the lean transport
	stream  uint32 // last one that it opened; streams of clients have odd numbers
	relayTo string // another server, to which calls are relayed; empty: they are for this one
}

func dial(ctx context.Context, address string) (*wire, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &wire{Conn: c, stream: 1}, nil
}

// greet begins HTTP/2. window is how much of a stream the server may send before the client
// allows more, which it never does.
func (w *wire) greet(window uint32) error {
	setting := binary.BigEndian.AppendUint16(nil, settingWindow)
	greeting := appendFrame([]byte(preface), frameSettings, 0, 0, binary.BigEndian.AppendUint32(setting, window))
	if w.lean {
		greeting = withMark(greeting)
	}
	return w.write(greeting)
}

// withMark adds the mark of the lean transport to bytes that begin with the preface and a few settings.
func withMark(greeting []byte) []byte {
	mark := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, uint16(lean.Mark.ID)), lean.Mark.Val)
	greeting = slices.Insert(slices.Clone(greeting), len(preface)+9, mark...)
	greeting[len(preface)+2] += byte(len(mark))
	return greeting
}

func (w *wire) write(b []byte) error {
	if err := w.SetWriteDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	_, err := w.Write(b)
	return err
}

// call appends the headers of a new call of a method.
func (w *wire) call(dst []byte, method string) []byte {
	w.stream += 2
	if w.relayTo == "" {
		return appendFrame(dst, frameHeaders, endHeaders, w.stream, headers(method))
	}
	relayed := appendHeader(headers(perdurepb.RelayedPrefix+method), perdurepb.RelayTo, w.relayTo)
	return appendFrame(dst, frameHeaders, endHeaders, w.stream, relayed)
}

func appendFrame(dst []byte, kind, flags byte, stream uint32, payload []byte) []byte {
	n := len(payload)
	dst = append(dst, byte(n>>16), byte(n>>8), byte(n), kind, flags)
	return append(binary.BigEndian.AppendUint32(dst, stream), payload...)
}

// headers are those of every call of gRPC, uncompressed.
func headers(method string) (b []byte) {
	for _, h := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", method}, {":authority", "greedy"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		b = appendHeader(b, h[0], h[1])
	}
	return b
}

func appendHeader(b []byte, name, value string) []byte {
	b = append(append(b, 0, byte(len(name))), name...)
	return append(append(b, byte(len(value))), value...)
}

// appendMessage appends a message of gRPC in one frame.
func appendMessage(dst []byte, stream uint32, m proto.Message) ([]byte, error) {
	b, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	return appendFrame(dst, frameData, 0, stream, append(announce(len(b)), b...)), nil
}

// announce returns the prefix of a message of n bytes.
func announce(n int) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(n)) }
