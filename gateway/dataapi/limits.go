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

// Limits of a server. Beyond them, a request gets OVERLOADED. A user who has logged in gets at most half of
// maxWorking and of maxMemory.
const (
	// maxWorking bounds the requests that do not wait for messages.
	maxWorking = 4096
	// maxWaiting bounds those that do. A watch counts as watchWeight of them, because it has a stream of its own.
	maxWaiting  = 10_000
	watchWeight = 10

	// maxMemory bounds the bodies and answers of all requests. The first freeBytes of each do not count, so that
	// large requests never delay small ones. A request waits for memoryPatience.
	maxMemory      = 128 << 20
	freeBytes      = 16 << 10
	memoryPatience = time.Second
	// workBytes counts for a request that reads a page, or that has a client of its own.
	workBytes = 1 << 20
	// partBytes counts for each goroutine of a joined request.
	partBytes = 8 << 10

	// maxClients bounds the shared clients. An unused one ends after one to two times clientIdle, or makes room at once.
	maxClients = 512
	clientIdle = time.Minute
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
