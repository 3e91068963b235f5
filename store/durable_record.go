package store

import (
	"fmt"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// Why is the reason for which a message left a durable without an acknowledgement. The numbers are part of
// the state.
type Why uint8

const (
	// Expired means that the time to live of the message or of the durable's messages ended.
	Expired Why = iota
	// Discarded means that the durable had more messages or bytes than it may have.
	Discarded
	// Purged means that an operator deleted the message.
	Purged
	// Failed means that the message was rejected, or had as many failed deliveries as it may
	// have. It is a dead letter, unless the definition deletes such messages.
	Failed
	// Superseded means that a newer message has the same key.
	Superseded

	whys = 8 // the record of a durable has room for so many reasons
)

var whyNames = [...]string{"expired", "discarded", "purged", "failed", "superseded"}

// String returns the reason as a word.
func (w Why) String() string {
	if int(w) < len(whyNames) {
		return whyNames[w]
	}
	return fmt.Sprintf("reason %d", uint8(w))
}

// durableRecord has the counters and positions of a durable that its own page lacks.
type durableRecord struct {
	singlePage
	dropped  [whys]uint64 // messages by Why; acked of the durable includes them
	paused   bool         // the leader delivers nothing
	used     int64        // the store's time at which the durable last had a subscriber; 0 without a time to live
	replay   replay
	reprieve reprieve // ends the page, if there is one
}

// AppendPage implements [extension].
func (r *durableRecord) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	dst = putInts(dst, flags(r.paused), zigzag(r.used), uint64(r.replay.next), uint64(r.replay.end), r.replay.number)
	dst = putInts(dst, r.dropped[:]...)
	if x := r.reprieve; x.last != 0 {
		dst = putInts(dst, uint64(x.first), uint64(x.last), zigzag(x.since))
	}
	return dst, r.has(page)
}

// LoadPage implements [extension].
func (r *durableRecord) LoadPage(page uint64, value []byte) error {
	if err := r.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	r.paused, r.used = d.int(1) == 1, unzigzag(d.uint64())
	r.replay = replay{message.ID(d.uint64()), message.ID(d.uint64()), d.uint64()}
	for i := range r.dropped {
		r.dropped[i] = d.uint64()
	}
	if len(d.b) > 0 {
		r.reprieve = reprieve{message.ID(d.uint64()), message.ID(d.uint64()), unzigzag(d.uint64())}
		d.failed = d.failed || r.reprieve.first == 0 || r.reprieve.first > r.reprieve.last
	}
	return d.end()
}

// drop removes the pending ids in [first, last] from d for another reason than an
// acknowledgement, and tells the leader's dispatch. It returns how many there were.
func (m *Machine) drop(d *durableState, first, last message.ID, why Why) (uint64, error) {
	n, err := m.discharge(d, first, last)
	if err != nil || n == 0 {
		return 0, err
	}
	d.touch()
	d.acked += n
	r := &d.extend().record
	r.touch()
	r.dropped[why] += n
	m.tallyDropped(d, why, n)
	m.events.lose(d.id, Range{first, last})
	return n, nil
}

// Whys returns every reason for which a message can leave a durable without an acknowledgement.
func Whys() []Why {
	all := make([]Why, len(whyNames))
	for i := range all {
		all[i] = Why(i)
	}
	return all
}
