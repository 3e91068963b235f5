package virtual

import (
	"encoding/binary"
	"strings"
)

// The keys of the topology. Package topology of the gateway specifies them, and their values.
const (
	keyHead      = "head"
	keyQueue     = "q/" // and its id
	keyDoor      = "d/"
	keyPolicy    = "p/"
	keyPolicies  = "v/policies"
	keyQueueType = "v/queue-type"

	keyRaisedHead = "head2"    // replaces keyHead from version 2 of the topology on
	keyWaiting    = "waiting/" // of package vhost
)

func isHead(key string) bool { return key == keyHead || key == keyRaisedHead }

// entry is what a server must know of the entry of a queue.
type entry struct {
	name        string
	gone        bool   // the queue is deleted, and a gateway deletes its durable
	unless      uint64 // above 0: a deletion with if-empty is under way
	changing    bool   // a gateway or an import is giving the queue another policy
	deadLetters bool   // it has a dead letter exchange
	refuses     bool   // it has reject-publish
}

func parseEntry(table string) entry {
	policy := field(table, "policy")
	arguments := policy.data + field(table, "args").data
	e := entry{
		name:        field(table, "name").data,
		gone:        field(table, "gone").data == "\x01",
		changing:    field(policy.data, "changing").data == "\x01",
		deadLetters: field(arguments, "x-dead-letter-exchange").kind != 0,
		refuses:     field(arguments, "x-overflow").data == "reject-publish",
	}
	if unless := field(table, "unless"); unless.kind == 'l' {
		e.unless = binary.BigEndian.Uint64([]byte(unless.data))
	}
	return e
}

// value is a value of an AMQP table, without its length.
type value struct {
	kind byte
	data string
}

// fixedKinds has the kinds of values by their size. The values of all other kinds begin with their length.
var fixedKinds = [...]string{0: "V", 1: "tbB", 2: "su", 4: "Iif", 5: "D", 8: "lLdT"}

// field returns the first value of a name in an AMQP table. The result is zero if the table lacks the name, or is cut off before.
func field(table, name string) value {
	for len(table) > 0 && len(table) >= int(table[0])+2 {
		end := 1 + int(table[0])
		kind := table[end]
		data, rest, ok := cutValue(kind, table[end+1:])
		if !ok {
			break
		}
		if table[1:end] == name {
			return value{kind, data}
		}
		table = rest
	}
	return value{}
}

func cutValue(kind byte, from string) (data, rest string, ok bool) {
	cut := func(from string, size uint64) (string, string, bool) {
		if size > uint64(len(from)) {
			return "", "", false
		}
		return from[:size], from[size:], true
	}
	for size, kinds := range fixedKinds {
		if strings.IndexByte(kinds, kind) >= 0 {
			return cut(from, uint64(size))
		}
	}
	length, rest, ok := cut(from, 4)
	if !ok {
		return "", "", false
	}
	return cut(rest, uint64(binary.BigEndian.Uint32([]byte(length))))
}
