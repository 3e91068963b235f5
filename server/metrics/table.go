package metrics

// Limits of one scrape. They bound the number of series, whatever clients create.
const (
	// MaxDurables is how many durables have series of their own.
	MaxDurables = 250
	// MaxStores is how many stores have series of their own. The others are summed up as Other.
	MaxStores = 500
	// MaxTimedClusters is how many clusters have histograms of their own. The others are summed up as Other.
	MaxTimedClusters = 64
	// MaxPairs is how many pairs of links have series of their own. The others are summed up as Other.
	MaxPairs = 500
	// MaxQueues is how many queues of AMQP have series of their own. It also bounds the series of waiting letters.
	MaxQueues = 10_000
	// MaxExchanges is how many exchanges have a count of unroutable messages. The others are summed up as Other.
	MaxExchanges = 1000
)

// Values of labels that no name can have, because names do not begin with an underscore.
const (
	// Other stands for everything beyond a limit.
	Other = "_other"
	// Realm is the group of the core servers, in the label cluster.
	Realm = "_realm"
)

var servers = section("Server", "")

// Metrics of the server.
var (
	Info         = servers.gauge("server_info", "Always 1. The labels describe the server.", "version", "realm", "region")
	Ready        = servers.gauge("server_ready", "1 if /readyz reports that the server is ready.")
	Unfit        = servers.gauge("server_unfit", "1 if the server cannot serve clients: because its disk hangs, or because the network cuts it off.", "cause")
	Revision     = servers.gauge("realm_revision", "Revision of the realm definition that the server knows.")
	Certificate  = servers.gauge("certificate_expiry_timestamp_seconds", "When the server's certificate for clients or peers expires.", "use")
	Connections  = servers.gauge("client_connections", "Open connections of clients.")
	MostClients  = servers.gauge("client_connections_limit", "Connections of clients that the server accepts. The limit of open files decides it.")
	Streams      = servers.gauge("client_streams", "Open streams of publishers, subscribers and other clients.")
	ClientMemory = servers.gauge("client_buffer_bytes", "Memory that holds data from and for clients. Above 128 MiB, the server slows clients down.")
	MemoryUsed   = servers.gauge("memory_used_bytes", "Memory that the server's data takes, without garbage.")
	MemoryLimit  = servers.gauge("memory_limit_bytes", "Memory that the server may have: see `--memory-limit`.")
	MemoryFull   = servers.gauge("memory_full", "1 if stores refuse messages, because this server is short of memory.")
	ValueCache   = servers.gauge("value_cache_bytes", "Memory that caches the values of keys, their places, and batches for partial deliveries.")
	Refusals     = servers.counter("publish_refusals_total",
		"Batches that the server or its data API refused, by reason. Optimistic AMQP publishes that are routed again do not count.", "reason")
	Unconfirmed = servers.counter("publish_noconfirm_dropped_total", "Batches of noconfirm publishers that may not be stored.")
	Panics      = servers.counter("panics_total", "Requests that ended with an internal error. The log has the stack.")

	RealmBackupAge   = servers.gauge("backup_age_seconds", "Age of the realm's last good backup in `--backup-to`; without one, the time since the server started.")
	RealmBackupEvery = servers.gauge("backup_interval_seconds", "The value of `--backup-every`.")
)

var data = section("Data API", "A server with `--listen-http` reports these. `route` is the `operationId` of the OpenAPI document, such as `publish`, "+
	"or `"+Other+"` for a request that has reached no route.")

// Metrics of the data API.
var (
	HTTPRequests = data.counter("http_requests_total", "Requests that have ended. The reason is `OK`, that of the error, or `CALLER_LEFT`.", "route", "reason")
	HTTPTime     = data.histogram("http_request_seconds", "Time until the answer is ready, for the routes that do not wait for messages.", "route")
	HTTPPlaces   = data.gauge("http_places", "Use of the [limits](limits.md#the-data-api): requests `working`, `settling`, `waiting` and `watching`; "+
		"their `bytes`, `settling_bytes` and `logins`.", "kind")
	HTTPMostPlaces = data.gauge("http_places_limit", "These limits. Beyond them, requests get `OVERLOADED`.", "kind")
)

var amqp = section("AMQP", "A server with `--listen-amqp` reports these. It counts its own connections, channels, consumers and messages, so sum "+
	"them over the servers. Each server knows all queues, exchanges and bindings, so take their maximum. It reports these three only after it has "+
	"read the virtual host; without a leader they keep their last values. The [store](#stores) of a virtual host counts redeliveries.")

// Metrics of the AMQP gateway.
var (
	AMQPConnections = amqp.gauge("amqp_connections", "Connections that have opened the virtual host.", "vhost")
	AMQPBlocked     = amqp.gauge("amqp_blocked_connections", "Of these: publishers that wait for a full store, or for a cluster that does not answer.", "vhost")
	AMQPStalled     = amqp.gauge("amqp_stalled_channels", "Channels whose oldest publish has waited for 5 s, because the virtual host is full.", "vhost")
	AMQPChannels    = amqp.gauge("amqp_channels", "Open channels.", "vhost")
	AMQPConsumers   = amqp.gauge("amqp_consumers", "Consumers of these channels.", "vhost")
	AMQPQueues      = amqp.gauge("amqp_queues", "Queues of the virtual host.", "vhost")
	AMQPExchanges   = amqp.gauge("amqp_exchanges", "Its exchanges, with the six that always exist.", "vhost")
	AMQPBindings    = amqp.gauge("amqp_bindings", "Its bindings, without those of the default exchange.", "vhost")
	AMQPOpened      = amqp.counter("amqp_accepted_connections_total", "Connections to the AMQP port, also those that did not log in.")
	AMQPPublished   = amqp.counter("amqp_published_messages_total", "Messages from publishers, also in transactions that were rolled back.")
	AMQPUnroutable  = amqp.counter("amqp_unroutable_messages_total", "Of these: messages that reached no queue.")
	AMQPReturned    = amqp.counter("amqp_returned_messages_total", "Of the unroutable messages: mandatory ones that went back to their publisher.")
	AMQPRefused     = amqp.counter("amqp_refused_messages_total", "Messages that a queue or the store refused, or whose outcome is unknown.")
	AMQPGivenUp     = amqp.counter("amqp_given_up_messages_total", "Messages without confirms that the server gave up. Their publishers may not know it.")
	AMQPOptimistic  = amqp.counter("amqp_bet_messages_total",
		"Messages sent on the condition that no route has changed: `won`, or `lost` and routed again.", "outcome")
	AMQPDelivered = amqp.counter("amqp_delivered_messages_total", "Messages sent to consumers or for `basic.get`, with repeats.")
	AMQPLetters   = amqp.counter("amqp_dead_letters_total", "Dead letters that were `routed`, or `dropped` for lack of a queue.", "vhost", "outcome")
	AMQPErrors    = amqp.counter("amqp_errors_total", "Errors with which the server has closed a `channel` or a `connection`.", "closed")

	AMQPExchangeUnroutable = amqp.counter("amqp_exchange_unroutable_messages_total", "Unroutable messages by the exchange to which they were published; "+
		"`amq.default` is the default exchange. Replies to a gone queue whose name the server chose do not count. A series begins with its first message.",
		"vhost", "exchange")
	AMQPStore = amqp.gauge("amqp_store_info", "Always 1, for the stores with the messages and the dead letters of a virtual host.", "vhost", "store")
)

var queues = section("Queues of AMQP", "The leader of the virtual host's cluster reports the metrics below for [a limited number of queues](#limits), "+
	"if it has `--listen-amqp`. "+
	"A new leader continues the old leader's counters, and both may appear in a query. So use `max` over the servers, not `sum`.")

// Metrics of the queues of AMQP.
var (
	AMQPQueueReady     = queues.gauge("amqp_queue_ready_messages", "Messages that wait for a consumer.", "vhost", "queue")
	AMQPQueueUnacked   = queues.gauge("amqp_queue_unacked_messages", "Messages that channels hold.", "vhost", "queue")
	AMQPQueueConsumers = queues.gauge("amqp_queue_consumers", "Consumers at all servers.", "vhost", "queue")
	AMQPQueueOldest    = queues.gauge("amqp_queue_oldest_seconds", "How long the oldest message has been in the queue, delivered or not.", "vhost", "queue")
	AMQPQueuePurpose   = queues.gauge("amqp_queue_purpose_info",
		"1 for a queue that [needs no consumer](../operate/monitoring.md#alerts-by-queue): `delay` or `parking`.",
		"vhost", "queue", "purpose")

	AMQPQueueAcknowledged = queues.counter("amqp_queue_acknowledged_messages_total", "Messages that consumers acknowledged.", "vhost", "queue")
	AMQPQueueLetters      = queues.counter("amqp_queue_dead_letters_total",
		"Messages that were rejected, expired or passed a limit, in a queue with a dead letter exchange.", "vhost", "queue")
	AMQPQueueDropped   = queues.counter("amqp_queue_dropped_letters_total", "Of these: dead letters that were deleted for lack of a route.", "vhost", "queue")
	AMQPQueueDiscarded = queues.counter("amqp_queue_discarded_messages_total",
		"Messages that were deleted instead, because the queue has no dead letter exchange. Temporary queues have no series.", "vhost", "queue")

	AMQPWaitingLetters = queues.gauge("amqp_waiting_letters", "Dead letters of `queue` that wait for the queue `target`, or without one for a route. "+
		"The series without a queue has the dead letters that the server has not routed yet.", "vhost", "queue", "target")
	AMQPOldestLetter = queues.gauge("amqp_oldest_letter_seconds", "How long the oldest of them has waited.", "vhost", "queue", "target")
	AMQPUnlisted     = queues.gauge("amqp_unlisted_queues", "Queues that have no series of their own.", "vhost")
)

var peers = section("Other servers", "A server reports its connections to the other servers of its clusters. Core servers also report each other.")

// Metrics of the connections to other servers.
var (
	PeerUp        = peers.gauge("peer_up", "1 if the connections to the peer stand in both directions.", "peer")
	PeerRoundTrip = peers.gauge("peer_round_trip_seconds", "Last measured round trip to the peer.", "peer")
	PeerSent      = peers.counter("peer_sent_messages_total", "Raft messages that were sent to the peer.", "peer")
	PeerUnsent    = peers.counter("peer_unsent_messages_total", "Raft messages that were not sent, because the peer was down or its queue was full.", "peer")
)

var clusters = section("Clusters", "A server reports the clusters in which it has a service. "+
	"The cluster `"+Realm+"` is the group of the core servers; it has only the first four metrics.")

// Metrics of clusters.
var (
	Leader      = clusters.gauge("cluster_is_leader", "1 if the service on this server leads the cluster.", "cluster")
	Term        = clusters.gauge("cluster_term", "Raft term. Each election raises it; the first after a restart may raise it by a large random number.", "cluster")
	Running     = clusters.gauge("cluster_service_running", "1 if the service on this server runs as a member and responds; 0 if it is fenced, rejoins, has stopped or stalls.", "cluster")
	Invalid     = clusters.counter("cluster_invalid_commands_total", "Commands in the log that made no sense, and were skipped. Report an increase.", "cluster")
	Damaged     = clusters.gauge("cluster_damaged_entries", "Needed entries that the service could not repair. A damaged state counts as one.", "cluster")
	Suspended   = clusters.gauge("cluster_suspended", "1 if the cluster is suspended.", "cluster")
	Commit      = clusters.gauge("cluster_commit_index", "Last entry that the service knows to be committed.", "cluster")
	Applied     = clusters.gauge("cluster_applied_index", "Last entry that the service has applied.", "cluster")
	Pinned      = clusters.gauge("cluster_pinned_bytes", "Estimated size of the settled messages that the log keeps beside pending ones, until compaction frees them.", "cluster")
	LagEntries  = clusters.gauge("cluster_lag_entries", "Committed entries that a service lacks, as the leader reports. If the service has not answered this leader, only those since the election.", "cluster", "member")
	LagBytes    = clusters.gauge("cluster_lag_bytes", "Estimated size of these entries.", "cluster", "member")
	Proposals   = clusters.counter("cluster_proposals_total", "Batches and other commands that were proposed.", "cluster")
	Queued      = clusters.gauge("cluster_queued_proposals", "Proposals that wait for admission or for their result.", "cluster")
	QueuedBytes = clusters.gauge("cluster_queued_bytes", "Size of these proposals.", "cluster")
	PublishTime = clusters.histogram("cluster_publish_seconds", "Time from accepting a batch to its confirmation, on the leader.", "cluster")
	CommitTime  = clusters.histogram("cluster_commit_seconds", "Time from making an entry until a majority has it, on the leader.", "cluster")
	ApplyTime   = clusters.histogram("cluster_apply_seconds", "Time to apply an entry.", "cluster")
	BackupAge   = clusters.gauge("cluster_backup_age_seconds", "Age of this server's newest scheduled backup; without one, the time since the server started.", "cluster")
	BackupEvery = clusters.gauge("cluster_backup_interval_seconds", "Interval of the scheduled backups. A cluster without a schedule has neither metric.", "cluster")

	StandbyLog     = clusters.gauge("standby_log_bytes", "Estimated size of the log that the service keeps only for standbys that are behind.", "cluster")
	StandbyFetched = clusters.counter("standby_fetched_bytes_total", "Bytes of entries that a standby got from its own site, and not over the WAN.", "cluster")
	StandbyMissed  = clusters.counter("standby_missed_fetches_total", "Times that a standby gave up waiting for entries from its own site. They may then cross the WAN again.", "cluster")

	StandbyMessages    = clusters.gauge("standby_lag_messages", "Messages that a majority of the standby services lacks. The leader reports this and the next six.", "cluster")
	StandbyBytes       = clusters.gauge("standby_lag_bytes", "Size of the entries that it lacks. For a large lag, the three figures are upper bounds.", "cluster")
	StandbySeconds     = clusters.gauge("standby_lag_seconds", "Age of the oldest of these entries.", "cluster")
	StandbyUp          = clusters.gauge("standby_services_up", "Services in the standby site that answer the leader.", "cluster")
	StandbyWaiting     = clusters.gauge("standby_waiting", "1 if the cluster confirms nothing, because it needs its standby site.", "cluster")
	StandbyUnprotected = clusters.gauge("standby_unprotected", "1 if the cluster has `standby: sync`, and confirms without its standby site.", "cluster")
	StandbyCopying     = clusters.gauge("standby_copying", "1 if the standby site needs a whole new copy, or is getting one.", "cluster")
)

var stores = section("Stores", "Only the leader reports gauges. Every service reports counters, but counts only while it leads. "+
	"So `sum` and `sum(rate(...))` over all servers are right during a failover, too.\n\n"+
	"The figures of a store include all its durables, also those without series of their own. "+
	"Last-value and map durables have no backlog. Delayed messages count as backlog.")

// Metrics of stores.
var (
	Messages      = stores.gauge("store_messages", "Stored messages.", "cluster", "store")
	Bytes         = stores.gauge("store_bytes", "Size of the stored messages.", "cluster", "store")
	SpareMessages = stores.gauge("store_spare_messages", "Stored messages that the store would give up at its limits: "+
		"only a retention with `bytes` or `messages` keeps them. An estimate.", "cluster", "store")
	SpareBytes     = stores.gauge("store_spare_bytes", "Size of these messages.", "cluster", "store")
	MessageLimit   = stores.gauge("store_limit_messages", "The store's message_limit, if it has one.", "cluster", "store")
	ByteLimit      = stores.gauge("store_limit_bytes", "The store's byte_limit, if it has one.", "cluster", "store")
	PublishKeys    = stores.gauge("store_publish_keys", "Publish keys in use, `chosen` or `automatic`.", "cluster", "store", "kind")
	Durables       = stores.gauge("store_durables", "Durables of the store.", "cluster", "store")
	Unlisted       = stores.gauge("store_unlisted_durables", "Durables of the store that have no series of their own.", "cluster", "store")
	Published      = stores.counter("store_published_messages_total", "Messages that the store accepted, wanted or not. Dead letters and non-persistent messages count.", "cluster", "store")
	PublishedBytes = stores.counter("store_published_bytes_total", "Size of their batches.", "cluster", "store")
	Unwanted       = stores.counter("store_unwanted_messages_total", "Messages that the store dropped, because "+
		"[nothing wanted them](../develop/filters.md#unwanted-messages). "+
		"Only the leader reports it, and a new leader continues it.", "cluster", "store")
	Evicted = stores.counter("store_evicted_messages_total", "Messages that the retention dropped before their time, because of its size "+
		"or the store's limits. Only the leader reports it, and a new leader continues it.", "cluster", "store")
	Store = stores.flow("store_", "cluster", "store")
)

// Durable has the metrics of durables.
var Durable = repetition("Durables", "These have the type and meaning of the store's metric with the same ending, and also the label `durable`.").
	flow("durable_", "cluster", "store", "durable")

var keys = section("Ordering by key", "The leader reports these for each durable with `key_order` that has series of its own. "+
	"[Durables](../develop/durables.md#ordering-by-key) says when a key is stuck.")

// Metrics of durables with an order of keys.
var (
	StuckKeys = keys.gauge("durable_stuck_keys", "Keys that are stuck. The leader counts at most 10,000.", "cluster", "store", "durable")
	StuckKey  = keys.gauge("durable_stuck_key_seconds", "The longest time for which a key has been stuck.", "cluster", "store", "durable")
	KeysFull  = keys.gauge("durable_keys_full", "1 if so many keys are unfinished that no new key is served.", "cluster", "store", "durable")
)

// Flow has the metrics that both stores and durables have.
type Flow struct {
	Backlog, OldestAge, Delayed, OldestDue, Unacked, Subscribers, Credit *Metric

	Delivered, Redelivered, Acknowledged, DeadLetters, Expired, Discarded *Metric
}

func (s *group) flow(prefix string, labels ...string) Flow {
	return Flow{
		Backlog:      s.gauge(prefix+"backlog_messages", "Pending messages, delivered or not. A message counts once for each durable that wants it.", labels...),
		OldestAge:    s.gauge(prefix+"oldest_pending_seconds", "Time since the oldest pending message was published.", labels...),
		Delayed:      s.gauge(prefix+"delayed_messages", "Pending messages that wait for their delivery time, a back-off or the delay of a nack. The rest of the backlog is due.", labels...),
		OldestDue:    s.gauge(prefix+"oldest_due_seconds", "The longest time for which a pending message has been due. After a restart, it counts from publishing for the messages that were due before.", labels...),
		Unacked:      s.gauge(prefix+"unacked_messages", "Messages that subscribers hold and have not acknowledged.", labels...),
		Subscribers:  s.gauge(prefix+"subscribers", "Connected subscribers, and the [workers](../develop/durables.md#workers) that take messages.", labels...),
		Credit:       s.gauge(prefix+"credit_messages", "Messages that subscribers and workers ask for. With a backlog, 0 means that they are the bottleneck.", labels...),
		Delivered:    s.counter(prefix+"delivered_messages_total", "Deliveries, first and repeated ones.", labels...),
		Redelivered:  s.counter(prefix+"redelivered_messages_total", "Deliveries of messages that may have been delivered before.", labels...),
		Acknowledged: s.counter(prefix+"acknowledged_messages_total", "Messages that subscribers acknowledged.", labels...),
		DeadLetters:  s.counter(prefix+"dead_letters_total", "Failed messages that became dead letters, or that the definition deletes instead.", labels...),
		Expired:      s.counter(prefix+"expired_messages_total", "Messages whose time to live ended before they were acknowledged.", labels...),
		Discarded:    s.counter(prefix+"discarded_messages_total", "Messages that a durable gave up because of its limits.", labels...),
	}
}

var links = section("Links", "The leader of the source's cluster reports each pair of a [link](../develop/links.md). "+
	"A new leader continues the counters of messages, so use `max` over the servers, not `sum`.")

// Metrics of the pairs of links.
var (
	LinkBacklog   = links.gauge("link_backlog_messages", "Messages that the destination has not confirmed.", "link", "from", "to")
	LinkBytes     = links.gauge("link_backlog_bytes", "Estimated size of these messages.", "link", "from", "to")
	LinkOldest    = links.gauge("link_oldest_pending_seconds", "Time since the oldest of them was published.", "link", "from", "to")
	LinkFailing   = links.gauge("link_failing_seconds", "How long the pair has failed under this leader; 0 if it works or is paused.", "link", "from", "to")
	LinkPaused    = links.gauge("link_paused", "1 if an operator or a backup has paused the link.", "link", "from", "to")
	LinkForwarded = links.counter("link_forwarded_messages_total", "Messages that the destination has confirmed.", "link", "from", "to")
	LinkDropped   = links.counter("link_dropped_messages_total", "Messages that left the backlog because of a limit, a time to live or a purge.", "link", "from", "to")
	LinkUnwanted  = links.counter("link_unwanted_messages_total", "Forwarded messages that the destination dropped, because nothing wanted them. "+
		"The leader of the destination reports it.", "link", "from", "to")
	LinkSent = links.counter("link_sent_bytes_total", "Bytes that this leader has sent to the destination, repeated ones included.", "link", "from", "to")
)

var logs = section("Logs on disk", "A log engine writes messages to disk. A server has one for each durability mode that its clusters use.")

// Metrics of log engines.
var (
	FsyncTime   = logs.histogram("log_fsync_seconds", "Time of an fsync.", "durability")
	Written     = logs.counter("log_written_bytes_total", "Bytes that were handed to the file system.", "durability")
	LogBytes    = logs.gauge("log_disk_bytes", "Size of the engine's files.", "durability")
	DiskFree    = logs.gauge("log_disk_free_bytes", "Free room on the engine's file system.", "durability")
	DiskSize    = logs.gauge("log_disk_size_bytes", "Size of that file system.", "durability")
	DiskFull    = logs.gauge("log_disk_full", "1 if the engine has no room for new messages.", "durability")
	CacheBytes  = logs.gauge("log_cache_bytes", "Memory that caches recent entries.", "durability")
	CacheHits   = logs.counter("log_cache_hits_total", "Entries that were read from the cache.", "durability")
	CacheMisses = logs.counter("log_cache_misses_total", "Entries that were read from files.", "durability")
	Damage      = logs.counter("log_damage_total", "Reports of damaged data.", "durability")
	Repaired    = logs.counter("log_repaired_entries_total", "Damaged entries that were stored again from another server's copy.", "durability")
	Verified    = logs.counter("log_verified_bytes_total", "Bytes that were read to find damage, in the background or for `cluster verify`.", "durability")
)
