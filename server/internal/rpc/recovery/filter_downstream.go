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

// Some targets only pass their messages on: outlets (capacity_links.go), and the durables with AMQP's dead letters (filter_deadletters.go).
// Such a target gets a lost message only if that fits wherever it goes next. Messages on their way to a durable take room there,
// also for the durable's own lost messages. So the order of stores, calls and runs does not matter.
//
// This look protects the lost message. The log of each store protects the newer ones when it arrives (store/belated.go).
// Below that level, no message goes on to a durable that may discard or replace another one.

// ttlBytes is more than a message grows when a recovery rewrites its time to live.
const ttlBytes = 16

// mostAdvice bounds the reasons that one answer gives for such targets.
const mostAdvice = 16

// onwardRoom is the room of a durable that a message reaches after its recovery.
type onwardRoom struct {
	Name      string        `json:"Name"` // in words, and a key of triage.used
	Left      amount        `json:"Left"`
	Coming    amount        `json:"Coming"`
	Doubt     string        `json:"Doubt"`     // why the room is not known, and what to do
	Trail     trail         `json:"Trail"`     // to its store, if links lead there
	Values    *valuesBehind `json:"Values"`    // nil unless the durable has keys
	Refuses   bool          `json:"Refuses"`   // it discards nothing, but makes a link with limits wait
	Contested bool          `json:"Contested"` // recovered values of another source may be on their way there

	replaces bool // the present message takes the place of a value
}

func (r onwardRoom) chargeOf(bytes uint64) amount {
	if r.replaces {
		return amount{0, bytes}
	}
	return amount{1, bytes}
}

// onwardFacts is what the content of a message says about its further way.
type onwardFacts struct {
	Rooms  map[string][]int `json:"Rooms,omitempty"` // see linkRooms.needs
	Keys   []keyBehind      `json:"Keys,omitempty"`
	DiedIn string           `json:"DiedIn,omitempty"` // a durable
	Bytes  uint64           `json:"Bytes,omitempty"`  // at most, in a batch of its own
}

func onwardFactsOf(links *linkRooms, b message.Batch, i int, durables []string) onwardFacts {
	f := onwardFacts{Rooms: links.needs(b, i, durables)}
	f.Keys = links.keysOf(b, i, f.Rooms)
	if slices.Contains(durables, realm.LettersDurable) {
		values := b.HeaderValues(message.HeaderDurable)
		name, _ := values.Value(i)
		f.DiedIn = string(name)
	}
	f.Bytes = uint64(sizeAlone(b, i))
	if ttl, _, _ := b.Control(i); ttl != 0 {
		f.Bytes += ttlBytes
	}
	return f
}

// sizeAlone returns the size of the batch that recoveryStep.encode makes for one message.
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

// fits reports whether a room has more left, beside the earlier messages and those on their way.
func (t *triage) fits(r onwardRoom, more amount) bool {
	sum := t.taken(r.Name).plus(more)
	if r.Doubt != "" || !r.Left.holds(sum) {
		return false
	}
	if r.Contested {
		t.unsettled = true
		t.advise("other recovered values may be on their way to %s; let the links catch up", r.Name)
		return false
	}
	if r.Left.holds(sum.plus(r.Coming)) {
		return true
	}
	t.unsettled = true
	t.advise("%s keeps room for %s that links or dead-letter exchanges may bring; let those arrive, or raise its limit",
		r.Name, usertext.Count(r.Coming.Messages, "message"))
	return false
}

// fitOnward judges the rooms that a message of some bytes needs behind its target. The plan counts it under the words in behind.
// name gives the target up.
func (t *triage) fitOnward(p pairing, behind, name string, rooms []onwardRoom, bytes uint64) pairing {
	if p.why != "" {
		return p
	}
	p.onward, p.onwardBytes = rooms, bytes
	for i := 0; i < len(rooms) && !t.full[behind]; i++ {
		r := rooms[i]
		if !t.marks() && !r.Refuses {
			r.Doubt = belowLevel(t.st.Name())
		}
		if !t.fits(r, r.chargeOf(bytes)) {
			t.full[behind] = true
			if r.Refuses && r.Doubt == "" {
				t.refusing = append(t.refusing, behind)
			}
			t.advise("lost messages of store %s wait, because %s; then repeat the command, or give them up with %s",
				t.st.Name(), cmp.Or(r.Doubt, r.Name+" is full; make room or raise its limit"), t.givingUp(name))
		}
	}
	if t.full[behind] {
		p.why, p.refuses, p.behind = whyFull, slices.Contains(t.refusing, behind), behind
	}
	return p
}

func (t *triage) marks() bool { return t.svc.Level() >= store.LevelBelated }

// belowLevel is the doubt about a store that neither sets nor reads the mark of a recovered message.
func belowLevel(name string) string {
	return fmt.Sprintf("they could displace newer ones on their way while store %s is below level %d; upgrade all servers, and run perdure realm upgrade",
		name, store.LevelBelated)
}

// comingTo returns what may be on its way to a discarding durable of the store.
func (t *triage) comingTo(d store.Durable) (coming amount) {
	if takesFromLinks(d) {
		coming = t.links.Coming.of(d.Name())
	}
	if t.virtual {
		coming = coming.plus(t.host().comingTo(d))
	}
	return coming.plus(t.dying())
}

func (t *triage) givingUp(name string) string { return "--store " + t.st.Name() + " --without " + name }

func (t *triage) advise(format string, args ...any) {
	if len(t.advice) < mostAdvice {
		t.advice = withNames(t.advice, fmt.Sprintf(format, args...))
	}
}

// fitLink judges the room behind an outlet.
func (t *triage) fitLink(c candidate, p pairing) pairing {
	c.onward.Rooms = map[string][]int{p.former: t.roomsReached(c, p.former)}
	var rooms []onwardRoom
	for _, at := range c.onward.Rooms[p.former] {
		room := t.links.Rooms[at]
		room.replaces = slices.ContainsFunc(c.onward.Keys, func(k keyBehind) bool { return k.Room == at && k.Value != nil })
		rooms = append(rooms, room)
		p.alone = p.alone || room.Left.Bytes != math.MaxUint64 && !room.Refuses
	}
	if low := t.links.Low[p.former]; low != "" && t.marks() { // it would refuse the mark
		rooms = append(rooms, onwardRoom{Doubt: belowLevel(low)})
	}
	to := strings.TrimPrefix(p.present, statefile.OutletPrefix)
	return t.fitOnward(t.fitValues(c, p), "the stores behind "+inWords(p.present, false), to, rooms, c.onward.Bytes)
}
