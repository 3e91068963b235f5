package meter

import (
	"math"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
)

// Kind says what a request of a gateway does, and so in which rooms it counts.
type Kind int

// The kinds.
const (
	Works       Kind = iota // it publishes, reads or changes something
	Settles                 // it settles messages, or receives them without waiting; no other kind shares its places
	Polls                   // it waits for messages
	Asks                    // it waits for a reply
	Watches                 // it follows changes for as long as its caller likes
	Administers             // it is of an operator
	Delivers                // it is a connection for which messages wait; each connection may have one such place
	Relays                  // it is a delivery on its way to another server; it has no place
	Arrives                 // it is a large request from a relay; it has no place
	Kinds                   // their number
)

// memoryKinds has one kind for each room of memory.
var memoryKinds = []Kind{Works, Settles, Delivers, Relays, Arrives}

// Limits of the requests of all gateways of a server.
const (
	MostWorking  = 4096
	MostSettling = 4096
	MostWaiting  = 10_000 // that poll or ask
	MostWatching = 1000
	// MostAdministering is small, because each such request has a client of its own.
	MostAdministering = 32

	// MostBytes bounds the bodies, decoded items, answers and windows of all requests that neither settle nor poll.
	// ReservedBytes does that for these two kinds.
	MostBytes     = 128 << 20
	ReservedBytes = 64 << 20
	// DeliveryBytes bounds the messages that wait for connections. It is a room of its own, so publishes that wait for a full
	// store never stop the consumers that would empty it.
	DeliveryBytes = 128 << 20
	// relayBytes bounds the deliveries that wait for other servers. These may wait for their own DeliveryBytes, so with one room for
	// both, two leaders could wait for each other. Large requests from other servers have as much again, so that no consumer delays them.
	relayBytes = 64 << 20
	// FreeBytes of each request count in no room, so that large requests never delay small ones.
	FreeBytes = 16 << 10

	// roomPatience is how long a request waits for memory, or an operator for a place. It leaves the meter time to end
	// the requests of callers that stall.
	roomPatience = 3 * patience
	// longSilence is how long a consumer may read nothing while others of its user wait for their deliveries. Many workers
	// do not read during a job.
	longSilence = time.Minute
	// stride is how much a caller must move for each second that it lets the server wait. Otherwise it stalls.
	stride = 256 << 10
	// bodyGrowth is how much larger the memory of a body may be than the part that has arrived.
	bodyGrowth = 4
	// mostHalted bounds the bodies whose rest waits for memory. Their connections may have read ahead.
	mostHalted = 256
	// mostArriving does that for the large requests from relays. Each may have a window of 4 MiB.
	mostArriving = 24
	// mostSearched bounds the requests among which a full room seeks one to end.
	mostSearched = 256

	// lineCost is about what a connection of a gateway costs while it has no request.
	lineCost = 16 << 10
	// mostAhead is how much such a connection may read ahead.
	mostAhead = 1 << 20
	// A connection without a login has strangerRequests at a time. While the strangers hold too much, any
	// connection has only fewRequests of strangers.
	strangerRequests = strangerMost / callCost
	fewRequests      = 8
)

// rooms has the rooms of the gateways.
type rooms struct {
	places, bytes [Kinds]*room
}

func overloaded(what string) error {
	return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "%s; try again soon, or ask another server", what)
}

var (
	// ErrYielded is the cause with which a request ends that must give its place to another one.
	ErrYielded = overloaded("the server has too many requests that wait, and most of them are of this user or store")
	// ErrStalled is the error of a request that has kept the server waiting while room was short.
	ErrStalled = overloaded("the server is short of room, and the caller has kept it waiting")
	// ErrGaveWay is the error of [Request.Extend] for a request that must free its memory.
	ErrGaveWay = overloaded("several callers wait for more memory, and none can finish without that of another")

	errNoMemory = overloaded("the server holds too many large requests and answers, in all or of this user or store")
)

func (m *Meter) newRooms() rooms {
	with := func(o *room, most int64, full string) *room {
		o.meter, o.mu.most, o.mu.tallies, o.full = m, most, map[tallyKey]*tally{}, errNoMemory
		o.mu.least = map[*tally]int64{}
		if !o.memory {
			o.full = overloaded("the server has reached its limit of " + full + ", in all or of this user or store")
		}
		return o
	}
	memory := func(most int64) *room {
		return with(&room{memory: true, largest: most / 2, patience: roomPatience}, most, "")
	}
	waiting, bytes, reserve := with(&room{lends: true}, MostWaiting, "requests that wait"), memory(MostBytes), memory(ReservedBytes)
	return rooms{
		places: [Kinds]*room{
			Works: with(&room{}, MostWorking, "requests in progress"), Settles: with(&room{}, MostSettling, "requests that settle or receive"),
			Polls: waiting, Asks: waiting, Watches: with(&room{lends: true}, MostWatching, "watches"),
			Administers: with(&room{patience: roomPatience}, MostAdministering, "requests of the admin API"),
			Delivers:    with(&room{}, math.MaxInt32, "connections"),
			Relays:      with(&room{}, 0, "relayed deliveries"),
			Arrives:     with(&room{}, 0, "relayed requests"),
		},
		bytes: [Kinds]*room{
			Works: bytes, Settles: reserve, Polls: reserve, Asks: bytes, Watches: bytes, Administers: bytes,
			// Another server sends without asking for room, so one connection may have to count more than a share.
			Delivers: with(&room{memory: true, largest: math.MaxInt64, patience: roomPatience, silence: longSilence}, DeliveryBytes, ""),
			Relays:   with(&room{memory: true, largest: relayBytes / 2, patience: roomPatience, silence: 2 * longSilence}, relayBytes, ""),
			Arrives:  memory(relayBytes),
		},
	}
}

// Places returns how many places the requests of a kind have, and their limit. Polls and Asks share theirs.
func (m *Meter) Places(k Kind) (used, most int64) { return m.rooms.places[k].use() }

// Bytes is Places for the memory in which a kind counts.
func (m *Meter) Bytes(k Kind) (used, most int64) { return m.rooms.bytes[k].use() }

// SetPlaces changes the limit of places of a kind.
func (m *Meter) SetPlaces(k Kind, most int64) {
	o := m.rooms.places[k]
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.most = most
}

// clock returns the time of requests. It is monotonic, fits into an atomic number, and stays far above zero.
func (m *Meter) clock() time.Duration { return time.Since(m.epoch) }
