package store

import (
	"encoding/binary"

	"github.com/perdure/perdure/message"
)

// Posted is a batch that a command has stored.
type Posted struct {
	// Batch shares the bytes of the command.
	Batch []byte
	// First is the id of the first message.
	First message.ID

	command []byte
	post    int // in a transaction
}

// EachPosted calls f for each batch that a command stored when it was applied with result r. A
// command that was refused, or that repeats an earlier one, has none.
func EachPosted(command []byte, r *Result, f func(Posted)) {
	if _, command = splitDelays(command); r.Code != OK || r.Duplicate || len(command) < transactHeader {
		return
	}
	switch command[0] {
	case kindPublish, kindPublishControl, kindPublishWanted:
		f(Posted{Batch: command[publishHeader:], First: r.First, command: command})
	case kindTransact:
		// Each batch says how long it is, so the head need not be decoded.
		rest := command[transactHeader+int(binary.LittleEndian.Uint32(command[publishHeader:])):]
		for post, ids := 0, r.Posts; len(ids) >= 8; post, ids = post+1, ids[8:] {
			h, err := message.ParseHeader(rest)
			if err != nil || h.Len() > len(rest) {
				return
			}
			f(Posted{Batch: rest[:h.Len()], First: message.ID(binary.LittleEndian.Uint64([]byte(ids[:8]))), command: command, post: post})
			rest = rest[h.Len():]
		}
	}
}

// Store returns the id of the batch's store. For a transaction it decodes the head.
func (p Posted) Store() uint64 {
	if p.command[0] != kindTransact {
		published, _ := decodePublish(p.command)
		return published.store
	}
	if t, ok := decodeTransact(p.command); ok && p.post < len(t.Posts) {
		return t.Posts[p.post].GetStore()
	}
	return 0
}

// ByPublisher reports whether a client has published the batch. The other batches are copies that
// a server has made, such as dead letters.
func (p Posted) ByPublisher() bool {
	published, _ := decodePublish(p.command)
	return p.command[0] != kindTransact || published.session != 0
}
