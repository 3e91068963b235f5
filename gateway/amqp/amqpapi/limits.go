package amqpapi

import (
	"time"
)

const (
	// leaderTime is how long a request waits for the leader of a virtual host, before it has changed anything.
	leaderTime = 5 * time.Second
	// serverTime is how long it waits for one answer of a running server.
	serverTime = 5 * time.Second
	// requestTime bounds a request, and bulkTime one that may change each queue of a virtual host.
	requestTime = 20 * time.Second
	bulkTime    = 10 * time.Minute
	// getTime and mostGot end a get early. The rest of requestTime remains to settle its messages.
	getTime = requestTime / 2
	mostGot = 10_000
)

// Limits of what a request sends.
const (
	maxBody        = 256 << 10 // a publish may add its message
	maxDefinitions = 16 << 20
	maxPageSize    = 500
	maxColumns     = 100
	maxPattern     = 2000 // characters of a regular expression, and the instructions that its repeats may add
)

// About what the parts of a request take. The meter admits them.
const (
	clientBytes     = 512 << 10 // a client, or a connection to the gateway
	itemBytes       = 512       // an object of a list, before it is encoded
	definitionBytes = 2 << 10   // an object in a copy of the topology, and in a file
	decodedGrowth   = 40        // of JSON that has only tiny values
	editBytes       = 8 << 20   // the copies of a large realm definition, or the hashing of a password
	// chunkBytes is how much of a list the server encodes before it writes.
	chunkBytes = 32 << 10
)
