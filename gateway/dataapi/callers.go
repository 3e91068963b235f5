package dataapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"net/url"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/server/inproc"
)

// clientHeader names the process that calls: a random word, and perhaps a space and a name with percent-encoding.
const clientHeader = "Perdure-Client"

// caller is the program that sends a request. Nothing changes it, because the requests of a connection share it.
type caller struct {
	client.Caller
	header, user string // of the request that it was made for
	named        bool   // that header has a word
}

// caller returns the program that sends the request. One with the header has the same number on all servers.
// Another one is its connection.
func (c *call) caller() *caller {
	header, kept := c.r.Header.Get(clientHeader), inproc.Kept(c.r)
	if last, ok := kept.Load().(*caller); ok && last.header == header && last.user == c.who.Name && last.Address == c.r.RemoteAddr {
		return last
	}
	instance, name, _ := strings.Cut(header, " ")
	if plain, err := url.PathUnescape(name); err == nil {
		name = plain
	}
	p := &caller{header: header, user: c.who.Name, named: instance != ""}
	if !p.named {
		instance = " " + c.api.host.Address() + " " + c.r.RemoteAddr
	}
	sum := sha256.Sum256([]byte(instance + " " + c.who.Name)) // no user can act as the worker of another one
	p.Caller = client.Caller{ID: binary.BigEndian.Uint64(sum[:]) | 1, Name: cmp.Or(name, c.r.UserAgent()), Address: c.r.RemoteAddr}
	if kept.Store(p); p.named {
		return p
	}
	first := *p
	first.Brief = true // curl in a loop has a new connection for each call, and must not count as many workers
	return &first
}

// worker returns the number by which the leader judges crashes. Without the header, each receive counts as a
// process, because a load balancer sends the requests of many processes through one connection.
func (p *caller) worker() uint64 {
	if p.named {
		return p.ID
	}
	return rand.Uint64() | 1
}
