package testnet

import (
	"cmp"
	"sync"
	"time"
)

// Latency is the time that bytes take on a link that sets no other.
// Without a latency, a closed loop of calls would never let the clock of a bubble advance.
const Latency = time.Millisecond

// Link is the state of the way from one host to another. The zero value is a sound link.
type Link struct {
	// Cut resets the connections that the first host has dialed to the second, and refuses new ones.
	Cut bool
	// Silent holds back the bytes, and the news that a connection has closed. They arrive when the silence ends.
	// A dial in either direction waits for that. No end sees an error.
	Silent bool
	// Latency is the time that bytes take. Zero means [Latency].
	Latency time.Duration
	// Rate is how many bytes the link carries in a second, for all its connections together. Zero means no limit.
	Rate int
}

// Links selects links by the names of their hosts. It must give the same answer each time, and must not call the network.
type Links func(from, to string) bool

// All selects every link.
func All(_, _ string) bool { return true }

// OneWay selects the link from a to b.
func OneWay(a, b string) Links {
	return func(from, to string) bool { return from == a && to == b }
}

// Between selects both directions between a and b.
func Between(a, b string) Links {
	return func(from, to string) bool { return from == a && to == b || from == b && to == a }
}

// Around selects both directions between a host and every other.
func Around(host string) Links {
	return func(from, to string) bool { return (from == host) != (to == host) }
}

// Network connects hosts. Any goroutine may call its methods. Use it only in the bubble that has made it.
type Network struct {
	// mu also guards the links, listeners and connections.
	mu struct {
		sync.Mutex
		rules     []rule // for links that do not exist yet; the last one that matches counts
		links     map[[2]string]*link
		listeners map[int][]*listener // by port
		conns     map[*conn]struct{}  // the open ends
		lastPort  int
		changed   chan struct{} // closed and replaced when a link changes
	}
}

type rule struct {
	which Links
	state Link
}

type link struct {
	Link
	bytes int64
	idle  time.Time // when the link will have sent what it has taken
}

func (l *link) latency() time.Duration { return cmp.Or(l.Latency, Latency) }

// carry takes n bytes, and returns when they arrive.
func (l *link) carry(n int) time.Time {
	l.bytes += int64(n)
	sent := time.Now()
	if l.Rate > 0 {
		if l.idle.After(sent) {
			sent = l.idle
		}
		sent = sent.Add(time.Duration(n) * time.Second / time.Duration(l.Rate))
		l.idle = sent
	}
	return sent.Add(l.latency())
}

// New returns a network with sound links.
func New() *Network {
	n := &Network{}
	n.mu.links, n.mu.listeners, n.mu.conns = map[[2]string]*link{}, map[int][]*listener{}, map[*conn]struct{}{}
	n.mu.changed = make(chan struct{})
	return n
}

// Set gives the selected links a state, in place of their former one. It includes hosts that come later.
func (n *Network) Set(which Links, state Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.rules = append(n.mu.rules, rule{which, state})
	for hosts, l := range n.mu.links {
		if which(hosts[0], hosts[1]) {
			l.Link = state
		}
	}
	for c := range n.mu.conns {
		if c.dialed.Cut {
			c.reset = true
		}
		c.wake.Broadcast()
	}
	close(n.mu.changed)
	n.mu.changed = make(chan struct{})
}

// Heal makes every link sound.
func (n *Network) Heal() { n.Set(All, Link{}) }

// Bytes returns how many bytes the hosts have written to the selected links.
func (n *Network) Bytes(which Links) (sum int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for hosts, l := range n.mu.links {
		if which(hosts[0], hosts[1]) {
			sum += l.bytes
		}
	}
	return sum
}

// link returns the link from one host to another. The caller holds the lock.
func (n *Network) link(from, to string) *link {
	l := n.mu.links[[2]string{from, to}]
	if l == nil {
		l = &link{}
		for _, r := range n.mu.rules {
			if r.which(from, to) {
				l.Link = r.state
			}
		}
		n.mu.links[[2]string{from, to}] = l
	}
	return l
}
