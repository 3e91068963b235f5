package dataapi

import (
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
)

// Limits of one request.
const (
	// maxBody bounds a body, unless the largest message of a store needs more.
	maxBody = 4 << 20
	// aroundMessage is room for the JSON around the largest message.
	aroundMessage = 64 << 10

	defaultWait = 20 * time.Second
	maxWait     = time.Minute // the usual load balancers wait about as long for an answer
	minLease    = time.Second
	maxDelay    = 100 * 365 * 24 * time.Hour
	// takeBytes is what a receive asks for. Base64 and receipts bring that near to httpjson.MaxPage.
	takeBytes = httpjson.MaxPage / 2
	// releasePatience bounds the release of messages that did not reach their caller. After it, their lease ends by itself.
	releasePatience = 5 * time.Second
	// commentEvery is how often a watch shows proxies and its caller that it lives.
	commentEvery = 15 * time.Second
)

// Limits of a server. Package meter has those of places and memory.
const (
	// holdAhead is how much more memory a growing answer takes at once, if there is room.
	holdAhead = 256 << 10
	// smallValue is the largest value that a read fetches before it has room.
	smallValue = 16 << 10
	// narrowWindow is the window of the streams within the process that a caller may read slowly.
	narrowWindow = 64 << 10
	// watchBytes counts for a watch that is behind: its window, and the frames on both sides of it.
	watchBytes = 512 << 10
	// lagEvery is how often a busy watch looks whether it is behind.
	lagEvery = 100 * time.Millisecond
	// workBytes counts for a request that reads a page, or that has a client of its own.
	workBytes = 1 << 20
	// partBytes counts for each goroutine of a joined request.
	partBytes = 8 << 10

	// maxClients bounds the shared clients that requests of one kind use. An unused one ends after one to two times
	// clientIdle, or makes room at once. When half of them are in use, a user gets no more than clientsOfUser.
	// spareClients more are for the first client of a user, at a store that has less than half.
	maxClients    = 512
	clientsOfUser = 16
	spareClients  = 64
	clientIdle    = time.Minute
	// maxMaps bounds the open maps of a client. It opens a map again after mapAge, because its key field may have changed.
	maxMaps = 1024
	mapAge  = 10 * time.Second

	// stopPatience is how long a stopping server lets requests finish.
	stopPatience = time.Second
)

// retryDurations are the times for which clients retry, in ascending order. A client has one such time for all its calls, so
// a request gets the client with the longest one within its timeout.
var retryDurations = []time.Duration{
	time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 20 * time.Second, 30 * time.Second, time.Minute, httpjson.MaxTimeout,
}
