package amqpview

import (
	"fmt"
	"time"
)

// Arguments has the values of a table as texts.
type Arguments = map[string]string

// Queue is a queue of a virtual host.
type Queue struct {
	Name       string    `json:"name"`
	Ready      *uint64   `json:"ready,omitempty"`   // messages that wait for a consumer; nil if that is not known
	Unacked    *uint64   `json:"unacked,omitempty"` // messages that channels hold; the same
	Consumers  int       `json:"consumers"`
	Durable    bool      `json:"durable"`
	Exclusive  bool      `json:"exclusive"`
	AutoDelete bool      `json:"auto_delete"`
	Paused     bool      `json:"paused,omitempty"` // an operator has paused its durable
	Arguments  Arguments `json:"arguments,omitempty"`
	Policy     Arguments `json:"policy,omitempty"` // what policies or an import have set
	StoredAs   string    `json:"stored_as"`        // the name of its durable

	LettersWaiting  uint64 `json:"letters_waiting,omitempty"`         // its dead letters that wait, once for each target
	LettersUnrouted uint64 `json:"letters_unrouted,omitempty"`        // of these: they have no route
	LettersIncoming uint64 `json:"letters_incoming,omitempty"`        // dead letters that wait for room in this queue
	LettersDoomed   uint64 `json:"letters_deleted_with_it,omitempty"` // of these: deleting this queue deletes them
	LettersDropped  uint64 `json:"letters_dropped,omitempty"`         // its dead letters that were ever dropped for lack of a route

	PolicyName     string `json:"policy_name,omitempty"`
	OperatorPolicy string `json:"operator_policy,omitempty"`
	PolicyWaits    string `json:"policy_waits,omitempty"` // why it lacks a part of its policies

	Detail *QueueDetail `json:"detail,omitempty"`
}

// Exchange is an exchange of a virtual host. The default exchange has the name "".
type Exchange struct {
	Name       string    `json:"name"`
	Type       string    `json:"type"`
	Durable    bool      `json:"durable"`
	AutoDelete bool      `json:"auto_delete"`
	Internal   bool      `json:"internal"`
	Arguments  Arguments `json:"arguments,omitempty"`
	Policy     Arguments `json:"policy,omitempty"`
	PolicyName string    `json:"policy_name,omitempty"`
}

// Binding is a binding of an exchange other than the default one.
type Binding struct {
	Source          string    `json:"source"`
	Destination     string    `json:"destination"`
	DestinationType string    `json:"destination_type"` // queue or exchange
	RoutingKey      string    `json:"routing_key"`
	Arguments       Arguments `json:"arguments,omitempty"`
}

// Origin names a connection.
type Origin struct {
	Server     string `json:"server"`
	Connection int64  `json:"connection"` // its number at that server
	Client     string `json:"client"`     // its connection_name, or else its product
	VHost      string `json:"vhost"`
}

// Connection is a connection that has opened its virtual host.
type Connection struct {
	Origin
	User      string    `json:"user"`
	Address   string    `json:"address"`
	Product   string    `json:"product,omitempty"`
	Since     time.Time `json:"since"`
	Heartbeat int       `json:"heartbeat_s"`
	Blocked   bool      `json:"blocked"`
	Channels  int       `json:"channels"`
	Consumers int       `json:"consumers"`
	Unacked   int       `json:"unacked"`

	Listener string `json:"listener,omitempty"` // the server's address
	TLS      bool   `json:"tls,omitempty"`
}

// ConnectionName returns the name of a connection in the management API. An operator can disconnect it by that name.
func ConnectionName(address, server string, number int64) string {
	return fmt.Sprintf("%s -> %s.%d", address, server, number)
}

// Channel is an open channel.
type Channel struct {
	Origin
	Channel        int    `json:"channel"`
	Mode           string `json:"mode,omitempty"`  // confirm or tx
	Prefetch       int    `json:"prefetch"`        // of each new consumer; 0 is no limit
	GlobalPrefetch int    `json:"global_prefetch"` // of all consumers together; the same
	Consumers      int    `json:"consumers"`
	Unacked        int    `json:"unacked"`
}

// Consumer is a consumer of a queue.
type Consumer struct {
	Origin
	Channel   int    `json:"channel"`
	Queue     string `json:"queue"`
	Tag       string `json:"tag"`
	Active    bool   `json:"active"` // false while it waits to become the single active one
	Exclusive bool   `json:"exclusive"`
	NoAck     bool   `json:"no_ack"`
	Prefetch  int    `json:"prefetch"` // 0 is no limit
	Unacked   int    `json:"unacked"`
	// With Query.Detail, Held has the ids of the first messages that it holds.
	Held []string `json:"held,omitempty"`
}

// List is a page of one kind of rows. The lists of the other kinds are nil.
type List struct {
	VHosts []string `json:"vhosts"`          // all of the realm
	VHost  string   `json:"vhost,omitempty"` // that of the rows; empty for all
	Store  string   `json:"store,omitempty"` // has the durables of its queues

	Queues      []Queue      `json:"queues,omitzero"`
	Exchanges   []Exchange   `json:"exchanges,omitzero"`
	Bindings    []Binding    `json:"bindings,omitzero"`
	Consumers   []Consumer   `json:"consumers,omitzero"`
	Connections []Connection `json:"connections,omitzero"`
	Channels    []Channel    `json:"channels,omitzero"`
	Notices     []Notice     `json:"notices,omitzero"`

	Total    int      `json:"total"`    // of all pages
	Warnings []string `json:"warnings"` // about parts that are missing or may be outdated
}

// Len returns the number of rows.
func (l *List) Len() int {
	return len(l.Queues) + len(l.Exchanges) + len(l.Bindings) + len(l.Consumers) + len(l.Connections) + len(l.Channels) + len(l.Notices)
}

// Empty returns a list of a kind without rows.
func Empty(kind Kind) *List {
	l := &List{VHosts: []string{}, Warnings: []string{}}
	switch kind {
	case Queues:
		l.Queues = []Queue{}
	case Exchanges:
		l.Exchanges = []Exchange{}
	case Bindings:
		l.Bindings = []Binding{}
	case Consumers:
		l.Consumers = []Consumer{}
	case Connections:
		l.Connections = []Connection{}
	case Channels:
		l.Channels = []Channel{}
	case Notices:
		l.Notices = []Notice{}
	}
	return l
}

func (l *List) add(other *List) {
	l.Queues, l.Exchanges, l.Bindings = append(l.Queues, other.Queues...), append(l.Exchanges, other.Exchanges...), append(l.Bindings, other.Bindings...)
	l.Consumers, l.Connections = append(l.Consumers, other.Consumers...), append(l.Connections, other.Connections...)
	l.Channels, l.Warnings = append(l.Channels, other.Channels...), append(l.Warnings, other.Warnings...)
	l.Notices = append(l.Notices, other.Notices...)
}
