package amqpview

import "time"

// Limits of details. They are for people, who read no more.
const (
	MaxNames = 100 // of Names, and of LetterWays.Waiting
	MaxHeld  = 10  // of Consumer.Held
)

// QueueDetail is what Query.Detail adds to a queue.
type QueueDetail struct {
	OldestAge    time.Duration `json:"oldest_age,omitempty"` // 0 without messages
	Arrived      uint64        `json:"arrived"`              // ever, under all leaders
	Acknowledged uint64        `json:"acknowledged"`
	Delays       bool          `json:"delays,omitempty"`       // its messages wait for their expiry, not for a consumer
	Notice       string        `json:"notice,omitempty"`       // Stuck, Paused, NoConsumer or Parked
	DeadLetters  *LetterWays   `json:"dead_letters,omitempty"` // only with Query.Queue
}

// LetterWays says where the dead letters of a queue go, and whose it can get.
type LetterWays struct {
	Exchange        *string          `json:"exchange,omitempty"`    // nil without a dead letter exchange
	RoutingKey      *string          `json:"routing_key,omitempty"` // nil if letters keep theirs. To then has all queues behind the exchange
	ExchangeMissing bool             `json:"exchange_missing,omitempty"`
	To              Names            `json:"to"`
	From            Names            `json:"from"`
	Waiting         []WaitingLetters `json:"waiting,omitempty"` // from or for the queue, the oldest first
}

// Names has the first of some names.
type Names struct {
	Names []string `json:"names"`
	Total int      `json:"total"`
}

// WaitingLetters are dead letters on their way from one queue to another.
type WaitingLetters struct {
	From     string        `json:"from"`
	To       string        `json:"to,omitempty"` // empty if they have no route
	Messages uint64        `json:"messages"`
	Age      time.Duration `json:"age"`
	StoredAs string        `json:"stored_as"` // the name of their durable
}

// The kinds of notices.
const (
	Stuck          = "stuck"           // the queue has consumers, and an old message
	Paused         = "paused"          // an operator has stopped its deliveries
	NoConsumer     = "no-consumer"     // it has ready messages, and neither delays nor parks them
	LettersWait    = "letters-wait"    // its dead letters wait for room or for a route
	Parked         = "dead-letters"    // it keeps the dead letters of other queues
	LettersDropped = "letters-dropped" // its dead letters have had no route
	LettersSent    = "letters-sent"    // it has made dead letters, other than by delaying messages
)

// NoticeKinds has the kinds in the order of a list: the most urgent first.
var NoticeKinds = []string{Stuck, Paused, NoConsumer, LettersWait, Parked, LettersDropped, LettersSent}

// Notice is something that an operator should know about a queue.
type Notice struct {
	Kind     string        `json:"kind"`
	VHost    string        `json:"vhost"`
	Queue    string        `json:"queue"`               // empty for waiting letters that no gateway has sorted by their queue
	StoredAs string        `json:"stored_as,omitempty"` // the durable of waiting letters that have a queue. That queue may be gone
	Messages uint64        `json:"messages"`
	Age      time.Duration `json:"age,omitempty"` // of the oldest
}
