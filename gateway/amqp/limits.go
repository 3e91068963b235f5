package amqp

import "time"

// The gateway offers these values in connection.tune. A client may choose less, and any heartbeat.
const (
	maxChannels      = 2047
	maxFrame         = 131072
	heartbeatSeconds = 60
)

const (
	// loginTime and loginFrame bound a connection until it has opened its virtual host. A frame must have room for a token.
	loginTime  = 10 * time.Second
	loginFrame = 16 << 10
	// loginHeartbeats bounds the frames that may come before each method of the login.
	loginHeartbeats = 16
	// closeTime is how long a closing connection waits for its client to read the last frames, and to answer them.
	closeTime = 3 * time.Second
	// writeTimeout is how long a channel that closes waits for a client that reads nothing. Then the connection ends.
	writeTimeout = 10 * time.Second
	// stopTime is how long a server that stops waits for the publishes and acknowledgements that it has read.
	stopTime = 1500 * time.Millisecond
	// tickEvery is the time between two looks at each connection. It is half of the shortest heartbeat.
	tickEvery = 500 * time.Millisecond
	// probeEvery is the time between two writes that look for a dead client. The second one fails.
	probeEvery = 5 * time.Second
	// blockedTicks is how many ticks a publisher's methods may make no progress before it gets connection.blocked.
	blockedTicks = 4
	// getTimeout is how long a basic.get waits for messages that are ready, and that the leader does not hand out yet.
	getTimeout = 15 * time.Second
	// getterIdle is how long a channel keeps the subscription of a basic.get for the next one.
	getterIdle = 2 * time.Second
)

const (
	// readBuffer is small, because each idle connection has one.
	readBuffer = 8 << 10
	// maxAhead bounds the methods and messages of a connection that wait for the cluster. Then the gateway stops reading.
	maxAhead = 4 << 20
	// maxUnfinished bounds the messages of a connection that lack frames or a commit. Then the gateway closes it with 506.
	maxUnfinished = 64 << 20
	// methodCost is what a method counts for both, beside its frames.
	methodCost = 512
	// spareBytes is what a connection may read beyond its room. So it can acknowledge while its publishes wait for a full store.
	spareBytes = 4 << 10
	// nativeGrowth is about how many times the properties of a message grow when they become native fields.
	nativeGrowth = 16
	// writeStep is how much the gateway writes before it tells the meter that the client reads.
	writeStep = 256 << 10
	// maxLate bounds the messages that still come for a connection that has failed, beyond the windows. Then the gateway ends its subscriptions as a crash does.
	maxLate = 16 << 20
	// maxAnswers bounds the frames other than deliveries that a client has not read. Then the gateway stops reading.
	maxAnswers = 1 << 20
)

const (
	// outboxCopies bounds the copies in one transaction of an outbox. Each may need a batch, and a transaction has at most 4,096.
	outboxCopies = 2048
	// outboxBytes bounds that transaction, unless it has one copy. So the gateway reads on while it is under way.
	outboxBytes = maxAhead / 2
	// batchBytes is about the size of these batches, as with a publisher. The leader reads a whole batch to deliver one message.
	batchBytes = 64 << 10
	// A publish that waits for its store doubles its pause after each refusal, from firstRetry to lastRetry. That is well below stopTime.
	firstRetry = 5 * time.Millisecond
	lastRetry  = 500 * time.Millisecond
	// If many channels of a virtual host wait, each pauses for retryGap times their number instead, up to longestRetry.
	retryGap     = 20 * time.Millisecond
	longestRetry = 5 * time.Second
	// standstillTime is how long one publish waits for a full virtual host before the status names that.
	standstillTime = 5 * time.Second
)

// A message of a quorum queue without a delivery limit waits after each requeue, from yieldFailures failed deliveries on. Otherwise it would
// stay first, and a consumer with a prefetch of 1 would get no other one. The wait doubles, because several slow failures would take turns.
const (
	yieldFailures = 20
	firstYield    = 50 * time.Millisecond
	longestYield  = time.Minute
)

// While a server has its most channels, a connection may open only fewChannels. So a greedy client locks nobody out.
const (
	maxGatewayChannels = 1 << 17
	fewChannels        = 16
	// memoryPerChannel is eight times what an idle channel takes.
	memoryPerChannel = 12 << 10
)

// mostChannels returns how many channels fit into the server's memory.
func (g *gateway) mostChannels() int64 {
	_, memory := g.subscriptions.short()
	if memory == 0 {
		return maxGatewayChannels
	}
	return int64(min(memory/memoryPerChannel, maxGatewayChannels))
}

const (
	// maxHeld is the prefetch of a consumer without a limit: the most that a subscription can hold.
	maxHeld = 65536
	// consumerBytes is the usual window of a consumer: the messages that may be on their way from the leader to the socket.
	consumerBytes = 256 << 10
	// A window must cover the round trip to a leader in another zone, but a consumer that does not read may hold all of it.
	// So only the first consumers of a server get wideConsumerBytes: one for each roomPerWide of its memory for deliveries.
	wideConsumerBytes = 2 << 20
	roomPerWide       = 16 << 20
	// deliveriesAtOnce bounds the messages of one consumer in one write.
	deliveriesAtOnce = 256
	// maxSubscriptions bounds the consumers of a channel, together with the queues from which it gets or holds messages. A pool has no more.
	maxSubscriptions = 1024
	// maxConnectionSubscriptions is that bound for a connection. Its client has at most 4,096 streams.
	maxConnectionSubscriptions = 4000
)
