package recovery

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Some targets only forward their messages: outlets (capacity_links.go), and the durables with AMQP's dead letters (filter_deadletters.go).
// Such a target gets a lost message only if that fits everywhere downstream. Messages in flight to a durable take capacity there,
// also for the durable's own lost messages. So the order of stores, calls and runs does not matter.
//
// This check protects the lost message. The log of each store protects the newer ones when it arrives (store/belated.go).

// ttlOverhead bounds how much a message grows when a recovery rewrites its time to live.
const ttlOverhead = 16

// maxAdvice bounds the reasons that one answer gives for such targets.
const maxAdvice = 16

// downstreamLimit is the free capacity of a durable that a message reaches after its recovery.
type downstreamLimit struct {
	Label      string            `json:"Name"` // qualified; a key of targetFilter.reserved
	Free       amount            `json:"Left"`
	InFlight   amount            `json:"Coming"`
	WhyUnknown string            `json:"Doubt"`     // why the capacity is not known, and what to do
	Path       linkPath          `json:"Trail"`     // to its store, if links lead there
	LastValue  *lastValueDurable `json:"Values"`    // nil unless the durable has keys
	Refuses    bool              `json:"Refuses"`   // it discards nothing, but makes a link with limits wait
	Contested  bool              `json:"Contested"` // recovered values of another source may be on their way there

	replaces bool // the present message takes the place of a value
}

func (r downstreamLimit) sizeOf(bytes uint64) amount {
	if r.replaces {
		return amount{0, bytes}
	}
	return amount{1, bytes}
}

// downstreamMeta is what the filter must know of a message's content to follow it downstream.
type downstreamMeta struct {
	Limits           map[string][]int `json:"Rooms,omitempty"` // see linkCapacity.limitsFor
	Keys             []downstreamKey  `json:"Keys,omitempty"`
	DeadLetteredFrom string           `json:"DiedIn,omitempty"` // a durable
	Bytes            uint64           `json:"Bytes,omitempty"`  // at most, in a batch of its own
}

func downstreamMetaOf(links *linkCapacity, b message.Batch, i int, durables []string) downstreamMeta {
	f := downstreamMeta{Limits: links.limitsFor(b, i, durables)}
	f.Keys = links.keysOf(b, i, f.Limits)
	if slices.Contains(durables, realm.LettersDurable) {
		values := b.HeaderValues(message.HeaderDurable)
		name, _ := values.Value(i)
		f.DeadLetteredFrom = string(name)
	}
	f.Bytes = uint64(sizeAlone(b, i))
	if ttl, _, _ := b.Control(i); ttl != 0 {
		f.Bytes += ttlOverhead
	}
	return f
}

// sizeAlone returns the size of the batch that transaction.encode makes for one message.
func sizeAlone(b message.Batch, i int) int {
	var alone message.Builder
	alone.AllowReserved()
	m, err := b.Message(i)
	if err == nil {
		err = alone.Add(&m)
	}
	if err != nil { // encode reports it
		return len(b.Bytes())
	}
	return len(alone.AppendTo(nil, message.Options{}))
}

// fits reports whether a limit allows more, beside the reserved capacity and the messages in flight.
func (t *targetFilter) fits(r downstreamLimit, more amount) bool {
	sum := t.reservedIn(r.Label).plus(more)
	if r.WhyUnknown != "" || !r.Free.holds(sum) {
		return false
	}
	if r.Contested {
		t.awaitsInFlight = true
		t.advise("other recovered values may be on their way to %s; let the links catch up", r.Label)
		return false
	}
	if r.Free.holds(sum.plus(r.InFlight)) {
		return true
	}
	t.awaitsInFlight = true
	t.advise("%s keeps room for %s that links or dead-letter exchanges may bring; let those arrive, or raise its limit",
		r.Label, usertext.Count(r.InFlight.Messages, "message"))
	return false
}

// checkDownstream checks the limits that a message of some bytes meets after its target. The report counts a waiting message under label.
// name is the argument of --without that excludes the target.
func (t *targetFilter) checkDownstream(p targetDecision, label, name string, limits []downstreamLimit, bytes uint64) targetDecision {
	if p.why != "" {
		return p
	}
	p.downstream, p.downstreamBytes = limits, bytes
	for i := 0; i < len(limits) && !t.full[label]; i++ {
		r := limits[i]
		if !t.fits(r, r.sizeOf(bytes)) {
			t.full[label] = true
			if r.Refuses && r.WhyUnknown == "" {
				t.refusing = append(t.refusing, label)
			}
			t.advise("lost messages of store %s wait, because %s; then repeat the command, or give them up with %s",
				t.st.Name(), cmp.Or(r.WhyUnknown, r.Label+" is full; make room or raise its limit"), t.withoutOption(name))
		}
	}
	if t.full[label] {
		p.why, p.refuses, p.blockedBy = whyFull, slices.Contains(t.refusing, label), label
	}
	return p
}

// inFlightTo sums the messages that may be in flight to a discarding durable of the store.
func (t *targetFilter) inFlightTo(d store.Durable) (inFlight amount) {
	if takesFromLinks(d) {
		inFlight = t.links.InFlight.of(d.Name())
	}
	if t.virtual {
		inFlight = inFlight.plus(t.deadLetters().inFlightTo(d))
	}
	return inFlight.plus(t.inFlightDeadLetters())
}

func (t *targetFilter) withoutOption(name string) string {
	return "--store " + t.st.Name() + " --without " + name
}

func (t *targetFilter) advise(format string, args ...any) {
	if len(t.advice) < maxAdvice {
		t.advice = addSorted(t.advice, fmt.Sprintf(format, args...))
	}
}

// checkLink checks the limits downstream of an outlet.
func (t *targetFilter) checkLink(c candidate, p targetDecision) targetDecision {
	c.downstream.Limits = map[string][]int{p.oldName: t.limitsReached(c, p.oldName)}
	var limits []downstreamLimit
	for _, at := range c.downstream.Limits[p.oldName] {
		limit := t.links.Limits[at]
		limit.replaces = slices.ContainsFunc(c.downstream.Keys, func(k downstreamKey) bool { return k.Limit == at && k.Value != nil })
		limits = append(limits, limit)
		p.ownBatch = p.ownBatch || limit.Free.Bytes != math.MaxUint64 && !limit.Refuses
	}
	to := strings.TrimPrefix(p.name, statefile.OutletPrefix)
	return t.checkDownstream(t.checkLastValues(c, p), "the stores behind "+targetLabel(p.name, false), to, limits, c.downstream.Bytes)
}
