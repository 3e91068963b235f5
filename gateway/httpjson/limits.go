package httpjson

import "time"

// Limits of requests.
const (
	// DefaultTimeout and MaxTimeout bound the retries of a request.
	DefaultTimeout = 10 * time.Second
	MaxTimeout     = 2 * time.Minute
	// TimeoutGrace lets the client give up first, because its error says more.
	TimeoutGrace = 2 * time.Second
	// WritePatience is how long a caller may take to read an answer, or a line of progress.
	WritePatience = 30 * time.Second
	// maxMembers bounds the keys of a body. No route has so many parameters.
	maxMembers = 64
)

// Limits of answers.
const (
	DefaultLimit = 100
	MaxLimit     = 1000
	// MaxPage ends a page of messages.
	MaxPage = 4 << 20
	// DefaultShown and MaxShown bound what a page shows of one body. MaxShown also bounds the fields
	// and headers of a message.
	DefaultShown = 64 << 10
	MaxShown     = 1 << 20
	// MaxSearched ends a page for which the API searches a text in the messages.
	MaxSearched = 100_000
)
