package chaos

var workloads = []workload{
	plain, pipeline, bank, registers, keyed, jobs, fenced, timed, history, values, requests, rows, steps, steady, sparse, purged, console,
	leased, once, overHTTP, subjects, unwanted, priorities, queues, overAMQP, unconfirmed, parked, exchanges, moves, policies, forgotten, mesh, hub, packages,
	independentMaps, compressed, named, defaults, rotation, edges, large,
}

var faults = []fault{
	// Crashes.
	kill, killMany, restart, rollingRestart, restartAll, freeze, partition, brokenLink, unreachable, wipe, powerLoss, powerLossOfAll,
	decay, fullDisk, clockStep,
	// Clients.
	killClient, closeClient, freezeClient, killWorker,
	// The operator.
	resize, readReplica, replace, changeCore, changeDurability, changeClass, suspend, lead, backUp, fullStores, raiseLevel, removeServer,
	moveStores, rematch, pauseLink, weightZero, memoryReplica,
	// Alone.
	minorityDown, lostMajority, slowDisk, failedSync, fullDisks, classBehindLink, backupAtDeposed, durabilityAndWipe, onlyAtWeightZero, olderDisk,
	shortOfMemory, hungWrites, hungSyncs, cutFromAll, cutFromLeader, pausedDisks,
	// Last.
	lostTail,
	// With -sites.
	switchSite, releaseSite, cutWAN, wanDown, lostSite, lostSiteTail,
}

// invariant names a promise of the product.
type invariant string

// invariants lists all names.
var invariants []invariant

func promise(name invariant) invariant {
	invariants = append(invariants, name)
	return name
}

// The invariants of all workloads.
var (
	noLoss          = promise("no-loss")          // a confirmed message is stored, and each durable that wants it gets it
	notInvented     = promise("not-invented")     // a message that was refused or never sent is not stored
	storedOnce      = promise("stored-once")      // a message has one id, which is that of its receipt
	uniqueIDs       = promise("unique-ids")       // an id names one message
	publisherOrder  = promise("publisher-order")  // the store has the messages of a publisher in its order
	clientsContinue = promise("clients-continue") // no call fails for good without a reason
	heals           = promise("heals")            // all members vote, and /readyz and status --check agree
	progress        = promise("progress")         // every actor and link works again after a storm
	drains          = promise("drains")           // backlogs end, and copies in clients become equal to the store
	sameHash        = promise("same-hash")        // replicas at one entry have one state
)

// The invariants of single workloads and faults. Their files explain them.
var (
	storeOrder       = promise("store-order")
	matcherHolds     = promise("matcher")
	dropIsTold       = promise("drop-is-told")
	ackIsFinal       = promise("ack-is-final")
	purgeIsFinal     = promise("purge-is-final")
	exactlyOnce      = promise("exactly-once")
	sumIsZero        = promise("sum-is-zero")
	linearizable     = promise("linearizable")
	keyOrder         = promise("key-order")
	leaseHolds       = promise("lease-holds")
	receiptWorks     = promise("receipt-works")
	keyIsKept        = promise("key-is-kept")
	doneOrDead       = promise("done-or-dead")
	workEnds         = promise("work-ends")
	letterSaysWhy    = promise("letter-says-why")
	tokensRise       = promise("tokens-rise")
	noFork           = promise("no-fork")
	notEarly         = promise("not-early")
	notExpired       = promise("not-expired")
	noGaps           = promise("no-gaps")
	valuesAdvance    = promise("values-advance")
	replyMatches     = promise("reply-matches")
	syncedStays      = promise("synced-stays")
	backupIsComplete = promise("backup-is-complete")
	backupRestores   = promise("backup-restores")
	levelWaits       = promise("level-waits")
	lossIsReported   = promise("loss-is-reported")
	onlyTheTail      = promise("only-the-tail")
	crossesOnce      = promise("crosses-once")
	neverLeads       = promise("never-leads")
	gateHolds        = promise("gate-holds")
	promotes         = promise("promotes")
	noFalseAlarm     = promise("no-false-alarm")
	urgentFirst      = promise("urgent-first")
	withinCredit     = promise("within-credit")
	withinLimit      = promise("within-limit")
	rulesStay        = promise("rules-stay")
	routeIsCurrent   = promise("route-is-current")
	allOrNothing     = promise("all-or-nothing")
	accountedFor     = promise("accounted-for")
	noSilentLoss     = promise("no-silent-loss")
)

// The invariants of a rehearsal.
var (
	everyFault = promise("every-fault") // each fault occurs three times
	noLeak     = promise("no-leak")     // see footprint_test.go
)

// The promises to healthy clients. See excuse_test.go and the workload steady.
var (
	staysWithHolder  = promise("stays-with-holder")  // no other subscriber gets a message that a handler has not given back
	keyInOneHandler  = promise("key-in-one-handler") // with key_order
	noFailedDelivery = promise("no-failed-delivery") // only nacks count
	locksAreKept     = promise("locks-are-kept")     // and places in groups
	onlyPoisonDies   = promise("only-poison-dies")   // the queue of a crashed client does not become dead letters
	otherKeysFlow    = promise("other-keys-flow")    // while one key is stuck
	delayInFull      = promise("delay-in-full")      // of DeliverAfter and NackAfter
	noCopies         = promise("no-copies")          // a program does not get a message that it has
	noOwnRival       = promise("no-own-rival")       // an earlier stream of a client does not keep it from subscribing
	tokensAreRenewed = promise("tokens-are-renewed") // no call fails because a token has expired
	judged           = promise("judged")             // the run has not excused everything
)
