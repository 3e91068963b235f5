package wire

import "encoding/binary"

// Protocol is what a client sends first.
const Protocol = "AMQP\x00\x00\x09\x01"

// The types of frames.
const (
	FrameMethod    = 1
	FrameHeader    = 2
	FrameBody      = 3
	FrameHeartbeat = 8
)

// A frame is a head, a payload and the byte FrameEnd.
const (
	HeadSize = 7
	FrameEnd = 0xCE
	// Overhead is the size of a frame without its payload.
	Overhead = HeadSize + 1
	// MinFrame is the lowest limit on frames that a client may choose.
	MinFrame = 4096
)

// classBasic is the only class whose methods have content.
const classBasic = 60

// Head is the beginning of a frame.
type Head struct {
	Type    byte
	Channel uint16
	Size    uint32 // of the payload
}

// ParseHead reads the first HeadSize bytes of a frame.
func ParseHead(b []byte) Head {
	return Head{b[0], binary.BigEndian.Uint16(b[1:]), binary.BigEndian.Uint32(b[3:])}
}

func beginFrame(dst []byte, kind byte, channel uint16) []byte {
	return append(dst, kind, byte(channel>>8), byte(channel), 0, 0, 0, 0)
}

// endFrame ends the frame that begins at start.
func endFrame(dst []byte, start int) []byte {
	binary.BigEndian.PutUint32(dst[start+3:], uint32(len(dst)-start-HeadSize))
	return append(dst, FrameEnd)
}

// AppendHeartbeat appends a heartbeat.
func AppendHeartbeat(dst []byte) []byte {
	return endFrame(beginFrame(dst, FrameHeartbeat, 0), len(dst))
}

// AppendMethod appends the frame of a method.
func AppendMethod(dst []byte, channel uint16, m *Method) []byte {
	c := coder{writes: true, out: beginFrame(dst, FrameMethod, channel)}
	m.walk(&c)
	return endFrame(c.out, len(dst))
}

// AppendContent appends the header and the body of a message. No frame of the body is larger than frameMax. A header cannot be split.
func AppendContent(dst []byte, channel uint16, properties string, body []byte, frameMax int) []byte {
	return AppendContentWith(dst, channel, properties, body, frameMax, func(dst, part []byte) []byte { return append(dst, part...) })
}

// AppendContentWith is AppendContent, but leaves each part of the body to add. That appends it, or notes that it belongs at the end of dst.
func AppendContentWith(dst []byte, channel uint16, properties string, body []byte, frameMax int, add func(dst, part []byte) []byte) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint64(append(beginFrame(dst, FrameHeader, channel), 0, classBasic, 0, 0), uint64(len(body)))
	dst = endFrame(append(dst, properties...), start)
	for len(body) > 0 {
		n := min(len(body), frameMax-Overhead)
		dst = beginFrame(dst, FrameBody, channel)
		binary.BigEndian.PutUint32(dst[len(dst)-4:], uint32(n))
		dst, body = append(add(dst, body[:n]), FrameEnd), body[n:]
	}
	return dst
}

// ParseHeader reads the payload of a content header: the size of the body, and the encoded properties.
func ParseHeader(payload string) (size uint64, properties string, err error) {
	if len(payload) < 14 {
		return 0, "", Errorf(FrameError, "a content header has %d bytes, and needs at least 14", len(payload))
	}
	if class := unsigned(payload[:2]); class != classBasic {
		return 0, "", Errorf(UnexpectedFrame, "expected content header for class 60, got one for class %d instead", class)
	}
	return unsigned(payload[4:12]), payload[12:], nil
}
