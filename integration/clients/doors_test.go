//go:build clients && linux

package clients

import (
	"os"
	"os/exec"
)

// A door is a way for programs to consume. Its driver is a program that decides nothing by itself: it reads one order from each
// line of its input, and writes one event to each line of its output. At SIGTERM it stops as the manual advises, and ends with 0.
//
// A new door needs a driver, a row in doors and in columns, and a column in the table of docs/internals/guarantees.md.
type door struct {
	name   string // the head of its column
	driver func() *exec.Cmd
}

var doors = []door{
	{"Go subscription", goDriver("subscription")},
	{"Merge", goDriver("merge")},
	{"Take", goDriver("take")},
	{"plain HTTP", goDriver("http")},
	{"Python threads", func() *exec.Cmd { return languages[0].command("driver", "threads") }},
	{"Python asyncio", func() *exec.Cmd { return languages[0].command("driver", "asyncio") }},
	{"TypeScript", func() *exec.Cmd { return languages[1].command("driver") }},
	{amqpDoor, goDriver("amqp")},
}

// The environment of a driver.
const (
	grpcVariable  = "DRIVER_GRPC"  // addresses, with commas between
	httpVariable  = "DRIVER_HTTP"  // URLs, likewise
	amqpVariable  = "DRIVER_AMQP"  // addresses, likewise
	tokenVariable = "DRIVER_TOKEN" // a file, which the driver reads whenever it needs a token
	doorVariable  = "DRIVER_DOOR"  // turns the test binary into one of goDoors
)

const (
	jobsEndpoint = "jobs"      // it has all durables
	idleDurable  = "idle"      // it never has a message
	complaint    = "no cheese" // the text with which handlers fail and reject
)

// order starts a consumer, makes a call, or tells a handler what to do.
type order struct {
	Queue bool `json:"queue,omitempty"` // the names of durables stand for AMQP's own queues

	Consume  []string `json:"consume,omitempty"`  // durables
	Workers  int      `json:"workers,omitempty"`  // how many handlers may run at once
	Prefetch int      `json:"prefetch,omitempty"` // for doors that have none by default
	Lease    int64    `json:"lease,omitempty"`    // in ms; 0 is the default of the door
	Wait     int64    `json:"wait,omitempty"`     // of a receive, in ms
	Renew    bool     `json:"renew,omitempty"`    // the driver extends leases, unless the door does
	Limit    int      `json:"limit,omitempty"`    // of the messages that the consumers of this order hold together

	// A driver answers each call with an event.
	Call     string   `json:"call,omitempty"`
	Durable  string   `json:"durable,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
	Rules    *rules   `json:"rules,omitempty"`
	Body     string   `json:"body,omitempty"`

	Ticket int    `json:"ticket,omitempty"` // of the handler
	Do     string `json:"do,omitempty"`
}

// rules are those that a program gives its durable. Each driver passes them in the form of its door.
type rules struct {
	MaxDeliveries int    `json:"max_deliveries"`
	Backoff       int64  `json:"backoff"` // one time, in ms
	DeadLetter    string `json:"dead_letter"`
	Priorities    int    `json:"priorities"`
	MessageLimit  int    `json:"message_limit,omitempty"` // only for AMQP: the queue refuses further messages
}

// The calls of a program.
const (
	callCreate  = "create"  // a shared durable, with Subjects and perhaps Rules
	callChange  = "change"  // its Subjects
	callPublish = "publish" // Body, with the field "to": Durable. It waits for room for at most 2 s, if its door can
	callLimit   = "limit"   // sets the Limit of the order that has named Durable first
)

// The orders for a handler. After doExtend and doWatch, it waits for its next order.
const (
	doReturn = "return"
	doFail   = "fail"
	doReject = "reject" // and return
	doExtend = "extend" // by an hour
	doWatch  = "watch"  // wait until the door says that the message is lost, if it can say that; then report "lost"
)

// event is a report of a driver. The first is "ready". Later a handler does "begin", its message is "lost", or a consumer has "ended" with an error.
// The "answer" to a call has the text OK, or the reason and the text of its error.
type event struct {
	Event   string `json:"event"`
	Durable string `json:"durable"`
	Text    string `json:"text"`   // the body of the message, or the error
	Ticket  int    `json:"ticket"` // a new number for each call of a handler
	Failed  int    `json:"failed"` // earlier deliveries
}

func goDriver(name string) func() *exec.Cmd {
	return func() *exec.Cmd {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), doorVariable+"="+name, "GOMAXPROCS=1")
		return cmd
	}
}
