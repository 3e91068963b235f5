package messaging

import (
	"errors"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
)

func (p *subscribeStream) send(items []delivered) error {
	read := cutter{log: p.target.Service.Log, cache: &p.messaging.cuts, at: p.at}
	defer func() { p.at = read.at }()
	for i := range items {
		if items[i].settled != nil {
			if err := p.stream.Send(&perdurepb.SubscribeResponse{Settled: items[i].settled}); err != nil {
				return err
			}
			p.window.Release(1)
			continue
		}
		if items[i].opened != nil {
			if err := p.stream.Send(&perdurepb.SubscribeResponse{Opened: items[i].opened}); err != nil {
				return err
			}
			continue
		}
		if p.over.Load() {
			continue // the message was released, and may be with another subscriber
		}
		var err error
		switch d := &items[i].delivery; {
		case items[i].steered != nil:
			err = p.sendSteered(items[i].steered)
		case items[i].again:
			err = p.deliverAgain()
		case p.withholds && d.Passed == nil:
			err = p.withhold(*d)
		default:
			if err = p.deliver(&read, d); errors.Is(err, cluster.ErrDamaged) {
				err = p.stopAt(d, err)
			}
		}
		if err != nil && !p.over.Load() {
			return err
		}
	}
	return nil
}

// deliver reads the bodies from the log and sends them: the whole stored batch, or only
// the messages of it that were handed out.
func (p *subscribeStream) deliver(read *cutter, d *service.Delivery) error {
	err := p.feed.deliver(p.stream.Context(), d.Bytes, func(room meter.Grant) error { return p.loadAndSend(room, read, d) })
	if errors.Is(err, cluster.ErrCollected) {
		return p.deliverMoved(read, d)
	}
	return err
}

// errReleased ends the wait of a delivery whose subscription is over. No client gets it.
var errReleased = errors.New("the message was released")

// whyOver returns an error if the stream needs no further delivery.
func (p *subscribeStream) whyOver() error {
	if p.over.Load() {
		return errReleased
	}
	return p.out.Ended()
}

func (p *subscribeStream) loadAndSend(room meter.Grant, read *cutter, d *service.Delivery) error {
	if p.over.Load() {
		return nil // the message was released during the wait for room
	}
	if d.Passed != nil {
		return p.deliverPassed(d)
	}
	batch, err := p.feed.load(room, read, d, &p.described)
	if err != nil {
		return err
	}
	r := &p.response
	r.Delivery, r.Batch = &p.described, batch
	defer func() { r.Batch = nil }()
	p.sent.Store(p.described.Ids[len(p.described.Ids)-1])
	if p.messaging.Tracing != nil {
		return p.sendTraced(r)
	}
	return p.stream.Send(r)
}

// load returns the batch of a delivery, and describes it in out as a client gets it. It uses the memory of out again.
func (f *feed) load(room meter.Grant, read *cutter, d *service.Delivery, out *perdurepb.Delivery) ([]byte, error) {
	read.room = room
	batch, ids, err := read.delivery(d, out.Ids[:0])
	if err == nil {
		batch, err = f.prepare(room, batch)
	}
	if err != nil {
		read.entry = raftlog.EntryReader{} // nothing counts it during a wait for room
		return nil, explained(d, err)
	}
	*out = perdurepb.Delivery{Ids: ids, Stamp: d.Batch.Stamp, Bytes: d.Bytes, AckTimeoutMs: uint64(d.Timeout / 1e6), Awaited: d.Awaited}
	if l := d.Lifetime; l.Mortal && (l.TTL != 0 || hasControl(batch)) {
		out.Lifetime = &perdurepb.Lifetime{Age: f.target.Service.Group.Mono() - l.Born, MessageTtl: l.TTL}
	}
	for _, c := range d.Counts {
		out.Counted = append(out.Counted, position(d, c.ID))
		out.Ended = append(out.Ended, c.Ended)
		out.Possible = append(out.Possible, c.Possible)
		out.Lost = append(out.Lost, c.Lost)
	}
	return batch, nil
}

// corrupt reports damage in what this server has stored, which is not the client's
// fault.
func corrupt(d *service.Delivery, err error) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_CORRUPT, "the batch of message %v in log entry %d is damaged on this server: %v; stop this server, and another one takes over", d.Batch.First, d.Batch.Index, err)
}

// delivery returns the batch that a delivery sends. It appends the first and last id of each run in it to ids.
func (c *cutter) delivery(d *service.Delivery, ids []uint64) (batch []byte, _ []uint64, err error) {
	if c.scattered = d.Scattered; d.Ranges == nil {
		ids = append(ids, uint64(d.Batch.First), uint64(d.Batch.Last()))
		batch, err = c.whole(d.Batch)
	} else {
		c.at = c.at[:0]
		for _, run := range d.Ranges {
			ids = append(ids, uint64(run.First), uint64(run.Last))
			for id := run.First; id <= run.Last; id++ {
				c.at = append(c.at, int(id-d.Batch.First))
			}
		}
		batch, err = c.some(d.Batch, c.at)
	}
	return batch, ids, explained(d, err)
}

// explained turns damage into the fault that a client gets.
func explained(d *service.Delivery, err error) error {
	bad, ok := errors.AsType[damage](err)
	if ok {
		return corrupt(d, bad.error)
	}
	return err
}

// position returns the position of a message among those that are sent.
func position(d *service.Delivery, id message.ID) uint32 {
	if d.Ranges == nil {
		return uint32(id - d.Batch.First)
	}
	at := uint32(0)
	for _, r := range d.Ranges {
		if id <= r.Last {
			return at + uint32(id-r.First)
		}
		at += uint32(r.Last-r.First) + 1
	}
	return at
}
