package streaming

import "time"

// Limits of the client listener. Each method also has its sizes.
const (
	MaxReceive        = 34 << 20 // the largest permitted message, and its frame
	LargeFrame        = 1 << 20  // a larger request that is relayed counts at both servers until it is processed
	StreamWindow      = 4 << 20
	ConnectionWindow  = 16 << 20
	MaxStreams        = 4096  // of one connection
	MaxStreamsInAll   = 65536 // of all gateways, and of one user if the memory has no limit
	ConnectionTimeout = 10 * time.Second
	MaxHeaderList     = 16 << 10
	ReadBuffer        = 128 << 10 // of a connection between servers; one system call reads a batch of usual size
	MaxHeadersRead    = 64 << 10  // up to here, headers that are too large get a reason
)

// Limits of the lists in a request.
const (
	MaxSettled    = 16384   // ranges in one frame, which a turn of the group handles at once
	MaxHeldRanges = 1 << 17 // ranges that a subscriber names when it opens a stream
	MaxClosed     = 64      // closed subscriptions that it names then
	MaxKeysAsked  = 16384   // keys of one request, which a turn of the group looks up
)
