package eventlog

// Severities of events, in ascending order.
const (
	Info    = "info"
	Warning = "warning"
	Error   = "error"
)

// Kind is a class of events. Scripts rely on the names, so kinds are only added.
type Kind struct {
	Name     string
	Severity string
	Meaning  string
	// Shared says that several servers see the same event, and describe it with the same text.
	Shared bool
}

var kinds []Kind

// Kinds returns all kinds. The caller must not change them.
func Kinds() []Kind { return kinds }

func kind(name, severity, meaning string) Kind {
	kinds = append(kinds, Kind{Name: name, Severity: severity, Meaning: meaning})
	return kinds[len(kinds)-1]
}

func shared(name, severity, meaning string) Kind {
	kinds = append(kinds, Kind{Name: name, Severity: severity, Meaning: meaning, Shared: true})
	return kinds[len(kinds)-1]
}

// The kinds that servers report. make reference writes docs/reference/events.md from them.
var (
	ServerStarted  = kind("server-started", Info, "a server has started")
	ServerStopping = kind("server-stopping", Info, "a server hands its leaderships over and stops")
	ServerDown     = shared("server-down", Warning, "servers have lost their connection to another one")
	ServerUp       = shared("server-up", Info, "the connection is back")
	ServerCutOff   = kind("server-cut-off", Warning, "a server sends clients away, because it reaches no majority of a cluster, or not its leader")
	DiskHung       = kind("disk-hung", Error, "a write or sync does not return; the server sends clients away if others can serve them")
	ServerFit      = kind("server-fit", Info, "it serves its clusters again")
	LeaderElected  = kind("leader-elected", Info, "a cluster or the realm has a new leader")
	LeaderLost     = shared("leader-lost", Warning, "servers have lost the leader of a cluster or the realm")
	ServiceFenced  = kind("service-fenced", Warning, "a service or a core server may have forgotten data, and needs a new replica")
	ServiceJoined  = kind("service-rejoined", Info, "it has a new replica")
	ServiceFailed  = kind("service-failed", Error, "a replica has stopped with an error, or does not start")
	QuorumForced   = kind("quorum-forced", Warning, "an operator forces a quorum")
	Reformed       = kind("cluster-reformed", Warning, "a cluster begins a new epoch, and may have lost messages")
	Resized        = kind("cluster-resized", Info, "a cluster has its new services")
	Suspended      = kind("cluster-suspended", Warning, "an operator has suspended a cluster")
	Resumed        = kind("cluster-resumed", Info, "an operator has resumed a cluster")
	RealmApplied   = kind("realm-applied", Info, "the realm definition has a new revision")
	RealmUnsecured = kind("realm-unsecured", Warning, "a new revision lacks the section security, which the previous one had")
	RealmCore      = kind("realm-core", Info, "the realm has other core servers")
	SiteSwitched   = kind("site-switched", Info, "an operator has made the standby site of a cluster the active one")
	SiteReleased   = kind("site-released", Warning, "an operator lets a cluster confirm messages without its standby site")
	SitePromoted   = kind("site-promoted", Warning, "an operator has promoted a site")
	SiteStopped    = kind("site-stopped", Warning, "a server runs no voters, because a site was or may have been promoted")
	SecondRealm    = kind("second-realm", Error, "two realms have a server of the same name and address")
	LevelRaised    = kind("level-raised", Warning, "a cluster or the realm has a higher level, which earlier releases refuse")
	ReadOnly       = kind("read-only", Warning, "an operator has made the realm, a cluster or a store read-only")
	ReadWrite      = kind("read-write", Info, "an operator has made it writable again")
	StateSaved     = kind("state-saved", Info, "a service has saved its state, for an operator or as a backup")
	StateLoaded    = kind("state-loaded", Info, "a cluster has loaded a saved state")
	LoadFailed     = kind("state-not-loaded", Error, "a starting cluster could not load a saved state")
	BackupFailed   = kind("backup-failed", Error, "a scheduled backup has failed")
	DiskFull       = kind("disk-full", Error, "the data disk of a server is nearly full")
	DiskSlow       = kind("disk-slow", Warning, "a server hands its leaderships over, because its disk is much slower than the others")
	DiskRoom       = kind("disk-ok", Info, "the disk has room again")
	MemoryLow      = kind("memory-low", Warning, "a server is short of memory, and refuses nothing yet")
	MemoryFull     = kind("memory-full", Error, "stores refuse messages, because a server is short of memory")
	MemoryRoom     = kind("memory-ok", Info, "the server has enough memory again")
	Repaired       = kind("data-repaired", Warning, "a service has found damaged entries on its disk, and has repaired them from other servers")
	Damaged        = kind("data-damaged", Error, "a service has damaged data that it could not repair")
	StoreFull      = kind("store-full", Warning, "a store refuses messages, because it is at a limit")
	LimitReached   = kind("limit-reached", Warning, "a server is at its limit of connections, streams, queues or memory")
	DeadLetters    = kind("dead-letters", Warning, "messages have failed for good, or cannot move to the dead-letter store")
	DurableChanged = kind("durable-changed", Info, "a user has changed, deleted, paused, resumed or rewound a durable")
	DurableExpired = kind("durable-expired", Warning, "`durable_ttl` has deleted an unused durable, with its messages")
	Purged         = kind("messages-purged", Warning, "an operator has deleted messages")
	MessagesLost   = kind("messages-lost", Error, "a store has moved, was set aside or began an epoch without messages of which no server has a whole copy")
	LinkPaused     = kind("link-paused", Info, "an operator or a backup has paused a link")
	LinkResumed    = kind("link-resumed", Info, "an operator or a backup has resumed a link")
	LinkStalled    = kind("link-stalled", Warning, "a link has failed to reach or to fill a destination for 10 seconds")
	LinkRecovered  = kind("link-recovered", Info, "it works again")
	LinkRewound    = kind("link-rewound", Warning, "one end of a link was restored or has lost its newest messages, and the link continues")
	LinkLost       = kind("link-lost", Error, "a destination has lost messages that the source of its link does not have any more")
	ClientEnded    = kind("client-dropped", Warning, "a server has disconnected a client, for an operator or because it was silent")
	CertExpiring   = kind("cert-expiring", Warning, "a certificate expires within 30 days")
	CertExpired    = kind("cert-expired", Error, "a certificate has expired")
	LogLevel       = shared("log-level", Info, "log levels have changed or reverted")
	LeftOut        = kind("events-left-out", Warning, "a server has left out events of a kind that came too fast")
)

// The kinds with which a client reports that its list of events may be incomplete.
var (
	Missed    = kind("events-missed", Warning, "a server has restarted or overwritten events before the client read them")
	Paused    = kind("events-paused", Warning, "the following client gets no answer from a server")
	Continued = kind("events-resumed", Info, "that server answers again")
)
