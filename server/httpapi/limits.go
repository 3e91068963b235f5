package httpapi

import "time"

// Limits of requests.
const (
	// maxRequests bounds the requests that a server works on, and with maxBody and maxPage their
	// memory. A further one waits for slotPatience, and then gets OVERLOADED. One user who has logged
	// in gets at most half.
	maxRequests  = 32
	slotPatience = time.Second
	// maxBody has room for a batch or a realm definition of 1 MiB in JSON.
	maxBody = 4 << 20
	// maxLogin bounds the body of a request whose sender is not known yet.
	maxLogin = 16 << 10

	// defaultTimeout and maxTimeout bound the retries of a request.
	defaultTimeout = 10 * time.Second
	maxTimeout     = 2 * time.Minute
	// timeoutGrace lets the client give up first, because its error says more.
	timeoutGrace = 2 * time.Second
	// writePatience is how long a caller may take to read an answer, or a line of progress.
	writePatience = 30 * time.Second
	// progressEvery is the time between two lines of progress.
	progressEvery = time.Second
)

// Limits of answers.
const (
	defaultLimit = 100
	maxLimit     = 1000
	// maxPage ends a page of messages.
	maxPage = 4 << 20
	// defaultShown and maxShown bound what a page shows of one body. maxShown also bounds the fields
	// and headers of a message.
	defaultShown = 64 << 10
	maxShown     = 1 << 20
	// maxSearched ends a page for which the API searches a text in the messages.
	maxSearched = 100_000
	// maxSorted bounds the durables that one request filters and sorts.
	maxSorted = 100_000
	// The rates of stores are averages over a time between ratesLeast and ratesMost.
	ratesLeast = time.Second
	ratesMost  = 15 * time.Second
)

// Limits of sessions. A new session replaces the one that was not used for the longest time.
const (
	maxSessions       = 4096
	maxSessionsOfUser = 32
	maxLogins         = 30 // of one user in a minute; each is a line of the audit log
	sessionLife       = 12 * time.Hour
	sessionIdle       = time.Hour
)
