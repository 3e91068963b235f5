package memory

import (
	"fmt"
	"strings"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/usertext"
)

// mostNamed bounds the stores that a report names.
const mostNamed = 3

// Store is the estimate of one store.
type Store struct {
	ID        uint64
	Name      string
	Bytes     uint64
	Durable   string // with the most messages
	Pending   uint64 // in that durable
	Keys      uint64 // publish keys
	Automatic uint64 // those of them that the store may evict
}

func (s Store) describe() string {
	text := "store " + s.Name + " takes about " + usertext.Bytes(s.Bytes)
	switch {
	case s.Keys > s.Pending:
		return text + " (" + usertext.Count(s.Keys, "publish key") + ")"
	case s.Pending > 0:
		return text + " (" + usertext.Count(s.Pending, "message") + " in durable " + s.Durable + ")"
	}
	return text
}

// large returns the large stores of a list that has the largest first.
func (l Limit) large(stores []Store) []Store {
	n := 0
	for n < len(stores) && stores[n].Bytes >= l.percent(largeFrom) {
		n++
	}
	return stores[:n]
}

// Report describes the memory of a server to its operator. It never changes.
type Report struct {
	Stage Stage
	Used  uint64

	server string
	limit  Limit
	stores []Store // the largest first
}

// Refuses reports whether a store refuses messages because of this server. r may be nil.
func (r *Report) Refuses() bool {
	return r != nil && r.limit.Enforced && (r.Stage >= Full || r.Stage == Short && len(r.limit.large(r.stores)) > 0)
}

// Problem says what is wrong, and what to do. It is empty while memory is enough. r may be nil.
func (r *Report) Problem() findings.Finding {
	if r == nil || r.Stage == Enough {
		return findings.Finding{}
	}
	f := findings.Finding{Kind: findings.Memory, Server: r.server, Problem: true}
	f.Text = fmt.Sprintf("server %s is short of memory: its data takes %s of %s, and %s",
		r.server, usertext.Bytes(r.Used), usertext.Bytes(r.limit.Bytes), r.effect())
	var named []string
	for _, s := range r.stores[:min(mostNamed, len(r.stores))] {
		if s.Bytes >= r.limit.percent(1) {
			named = append(named, s.describe())
		}
	}
	if len(named) == 0 {
		f.Text += ", although no store is large"
		f.Advice = "close clients, move services away, or restart the server with more memory"
		return f
	}
	f.Text += ": " + strings.Join(named, ", ")
	f.Advice = "acknowledge or purge messages, or restart the server with more memory"
	return f
}

func (r *Report) effect() string {
	switch {
	case !r.limit.Enforced:
		return "nothing stops publishers without the setting memory_limit"
	case r.Stage >= Spent:
		return "its clusters refuse messages, loads and new durables"
	case r.Stage == Full:
		return "its clusters refuse messages"
	case r.Refuses():
		return "stores above " + usertext.Bytes(r.limit.percent(largeFrom)) + " refuse messages"
	}
	return "refusals begin at " + usertext.Bytes(r.limit.percent(begins[r.Stage+1]))
}

// announce makes an event of the change since an earlier report, which may be nil.
func (r *Report) announce(before *Report, events *eventlog.Ring) {
	was := Enough
	if before != nil {
		was = before.Stage
	}
	switch {
	case r.Refuses():
		if !before.Refuses() || r.Stage > was {
			events.Add(eventlog.MemoryFull, "", "%s", r.Problem())
		}
	case r.Stage > Enough:
		if was == Enough || before.Refuses() {
			events.Add(eventlog.MemoryLow, "", "%s", r.Problem())
		}
	case was > Enough:
		events.Add(eventlog.MemoryRoom, "", "server %s has enough memory again", r.server)
	}
}
