package eventlog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// Capacity is how many events a ring keeps. A new event then replaces the oldest one of the most numerous kind.
	// So frequent events, such as deleted durables, push no rare one out, such as an election.
	Capacity = 2048
	// MaxText bounds the text of an event, in bytes. The rest is cut off.
	MaxText = 512
	// Burst is how many events of one kind are kept in a Period. One event of kind LeftOut counts
	// the others.
	Burst = 50
	// Period begins with the first event of a kind.
	Period = 10 * time.Second
	// RepeatAfter is how long AddRarely ignores a subject.
	RepeatAfter = time.Minute
	// maxSubjects bounds the subjects that AddRarely remembers. Beyond it, only Burst applies.
	maxSubjects = 1024
)

// Event is something that happened on a server.
type Event struct {
	Sequence uint64 // from 1
	Time     time.Time
	Kind     Kind
	Cluster  string // empty if the event concerns no single cluster
	Text     string
}

// Ring keeps recent events. The zero value is ready. Any goroutine may call its methods, and
// none of them blocks.
type Ring struct {
	mu struct {
		sync.Mutex
		events   []Event        // ascending by sequence
		counts   map[string]int // of events, by kind
		dropped  time.Time      // of the newest event that has made room
		last     uint64
		periods  map[string]*period    // by kind
		subjects map[subject]time.Time // when AddRarely added them
		added    chan struct{}         // closed by the next event; nil if no reader waits
	}
}

type period struct {
	begun      time.Time
	kept, left int
}

type subject struct{ kind, name string }

// Add adds an event. The text must hold no secrets and no content of messages.
func (r *Ring) Add(k Kind, cluster, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.admit(k) {
		r.put(k, cluster, fmt.Sprintf(format, args...))
	}
}

// AddRarely is Add for a condition that lasts: it adds one event about a subject in RepeatAfter.
func (r *Ring) AddRarely(k Kind, about, cluster, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	key, now := subject{k.Name, about}, time.Now()
	if at, ok := r.mu.subjects[key]; ok && now.Sub(at) < RepeatAfter || !r.admit(k) {
		return
	}
	if r.mu.subjects == nil {
		r.mu.subjects = map[subject]time.Time{}
	}
	maps.DeleteFunc(r.mu.subjects, func(_ subject, at time.Time) bool { return now.Sub(at) >= RepeatAfter })
	if len(r.mu.subjects) < maxSubjects {
		r.mu.subjects[key] = now
	}
	r.put(k, cluster, fmt.Sprintf(format, args...))
}

// admit counts an event, and reports whether to keep it.
func (r *Ring) admit(k Kind) bool {
	now := time.Now()
	p := r.mu.periods[k.Name]
	if p == nil || now.Sub(p.begun) >= Period {
		if r.mu.periods == nil {
			r.mu.periods = map[string]*period{}
		}
		p = &period{begun: now}
		r.mu.periods[k.Name] = p
	}
	if p.kept < Burst {
		p.kept++
		return true
	}
	if p.left++; p.left == 1 {
		time.AfterFunc(Period-now.Sub(p.begun), func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.put(LeftOut, "", fmt.Sprintf("%d more of kind %s within %v", p.left, k.Name, Period))
		})
	}
	return false
}

func (r *Ring) put(k Kind, cluster, text string) {
	if len(text) > MaxText {
		text = text[:MaxText-len("...")] + "..."
	}
	r.mu.last++
	// Protocol buffers refuse a string that is not UTF-8, and with it the whole answer.
	e := Event{r.mu.last, time.Now(), k, strings.ToValidUTF8(cluster, "?"), strings.ToValidUTF8(text, "?")}
	if r.mu.counts == nil {
		r.mu.counts = map[string]int{}
	}
	if len(r.mu.events) == Capacity {
		r.makeRoom()
	}
	r.mu.events = append(r.mu.events, e)
	r.mu.counts[k.Name]++
	if r.mu.added != nil {
		close(r.mu.added)
		r.mu.added = nil
	}
}

// makeRoom drops the oldest event of the most numerous kind.
func (r *Ring) makeRoom() {
	most := slices.Max(slices.Collect(maps.Values(r.mu.counts)))
	at := slices.IndexFunc(r.mu.events, func(e Event) bool { return r.mu.counts[e.Kind.Name] == most })
	e := r.mu.events[at]
	if e.Time.After(r.mu.dropped) {
		r.mu.dropped = e.Time
	}
	r.mu.counts[e.Kind.Name]--
	r.mu.events = slices.Delete(r.mu.events, at, at+1)
}

// Page is the result of Read.
type Page struct {
	Events []Event         // oldest first
	Last   uint64          // the sequence of the newest event
	Missed uint64          // overwritten events that the caller may have wanted
	Added  <-chan struct{} // closed by the next event
}

// Read returns the events after a sequence that happened at since or later.
func (r *Ring) Read(after uint64, since time.Time) Page {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.added == nil {
		r.mu.added = make(chan struct{})
	}
	p := Page{Last: r.mu.last, Added: r.mu.added}
	for _, e := range r.mu.events {
		switch {
		case e.Sequence <= after:
		case e.Time.Before(since):
			after = e.Sequence
		default:
			p.Events = append(p.Events, e)
			p.Missed += e.Sequence - after - 1
			after = e.Sequence
		}
	}
	if r.mu.dropped.Before(since) {
		p.Missed = 0
	}
	return p
}
