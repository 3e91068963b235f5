package httpapi

import "time"

// Limits of requests.
const (
	// maxBody has room for a batch or a realm definition of 1 MiB in JSON.
	maxBody = 4 << 20
	// maxLogin bounds the body of a request whose sender is not known yet.
	maxLogin = 16 << 10

	// progressEvery is the time between two lines of progress.
	progressEvery = time.Second
)

// Limits of answers.
const (
	// maxSorted bounds the durables that one request filters and sorts.
	maxSorted = 100_000
	// maxReached bounds the durables that a list shows for one endpoint, and maxGrants the grants for one user.
	maxReached = 10
	maxGrants  = 20
	// ratedDurables is how many durables of each store have rates. Leaders report no more.
	ratedDurables = 1000
	// The rates of stores and durables are averages over a time between ratesLeast and ratesMost.
	ratesLeast = time.Second
	ratesMost  = 15 * time.Second
)

// Limits of profiles.
const (
	defaultProfileSeconds = 5
	// maxProfileSeconds leaves time for the answer, because the listener allows a request 30 seconds.
	maxProfileSeconds = 20
	// maxProfile is the size at which a trace ends early.
	maxProfile = 16 << 20
	// profilePoll is the time between two looks at that size.
	profilePoll = 50 * time.Millisecond
)

// Limits of sessions. A new session replaces the one that was not used for the longest time.
const (
	maxSessions       = 4096
	maxSessionsOfUser = 32
	maxLogins         = 30 // of one user in a minute; each is a line of the audit log
	sessionLife       = 12 * time.Hour
	sessionIdle       = time.Hour
)
