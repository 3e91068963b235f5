package lean

import (
	"time"

	"google.golang.org/grpc/mem"
)

// Options are those of both sides. All are required.
type Options struct {
	// Append appends the beginning of an encoded message to dst. The rest is tail, which the transport may read
	// until it is sent. Unmarshal decodes a message, as a codec of grpc-go does.
	Append    func(dst []byte, m any) (head, tail []byte, err error)
	Unmarshal func(data mem.BufferSlice, m any) error
	// StreamWindow and ConnectionWindow are at least 64 KiB.
	StreamWindow, ConnectionWindow int
	// MaxReceive bounds a message that RecvMsg takes, and MaxHeaderList the received headers as HTTP/2 counts them.
	MaxReceive, MaxHeaderList int
	// A connection sends a ping after PingAfter of silence. It ends after PingTimeout of further silence.
	PingAfter, PingTimeout time.Duration
}

// Numbers of HTTP/2 and gRPC.
const (
	frameHeaderLen = 9
	maxFrame       = 16 << 10 // every peer accepts it, and this one accepts no more
	firstWindow    = 1<<16 - 1
	maxWindow      = 1<<31 - 1
	maxStreamID    = 1<<31 - 1
	headerTable    = 4 << 10
	prefixLen      = 5 // before each message: a flag for compression, and the length
)

// Limits of sending.
const (
	// outMost bounds the data that waits in the buffer of a connection, and so delays a small message. More waits in its stream.
	outMost = 128 << 10
	// outFull is the content of the buffer from which new calls wait. Data alone never reaches it.
	outFull = outMost + outMost/2
	// queueMost is how much may wait in a stream before SendMsg blocks.
	queueMost = 64 << 10
	// leastAdopted is the size from which an encoded message waits in the buffers in which it came. It is more than one frame.
	leastAdopted = 3 * maxFrame
	// ownWrites is how often a caller writes in a row. Then a goroutine continues, so that no caller works for others for long.
	ownWrites = 2
	// corkMost is how long a corked message waits if its sender blocks before Flush.
	corkMost = 10 * time.Millisecond
	// replayMost is how much a call keeps so that it can begin again if the server refuses it unseen.
	replayMost = 256 << 10
	// longQueue is the number of pieces from which a queue of a stream frees its memory when it becomes empty.
	longQueue = 64
	// linger is how long a connection that ends may take to write its last frames, or to read those of the peer.
	linger = time.Second
)

// Limits against floods. Each frame that carries no work costs a part of the connection's allowance, and the connection
// ends when that is used up. Such frames are resets, pings, settings, window updates, empty data, and unknown ones.
// Data of a stream that has ended is free, because a whole window of it may be on its way.
const (
	// firstAllowance lets a peer reset all its streams at once. Time restores it, by one for each allowanceEvery.
	firstAllowance = 10_000
	allowanceEvery = 10 * time.Millisecond
	// A sent frame of a stream earns frameEarns, because the peer may answer it with window updates, a ping or a reset.
	// Data earns one more for each bytesEarn, because a proxy may send two window updates for each packet of a frame.
	frameEarns    = 4
	bytesEarn     = 128
	mostAllowance = 1 << 20
	// settingsCost is higher than 1, because settings may change all streams.
	settingsCost = 100
	// A stream earns its own reset after rashReset, because callers give up. A call with a timeout of 1 ms lasts longer.
	rashReset = 250 * time.Microsecond

	// mostUnsent bounds the frames without data that wait for a peer that does not read. An answer to a ping, to
	// settings or to a wrong frame counts answerWeight times, because a peer has no reason to await many.
	mostUnsent   = 16 << 10
	answerWeight = 64
	// mostBacklog bounds the writes that wait in a socket. TLS answers some records by itself.
	mostBacklog = 1 << 10
)
