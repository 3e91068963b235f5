package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A message that a promotion has cut off is lost unless subscribers had acknowledged it, or the present store has it again.
// The saved state tells the first. The leader of the present store tells the second, as it does in RecoverMessages.

const (
	// maxRequestBytes bounds the descriptions of messages in a dry run, and in a frame.
	maxRequestBytes = 256 << 10
	// maxBufferedBytes bounds the batches that wait for a dry run.
	maxBufferedBytes = 4 << 20
)

// storeExport sends the lost messages of one store in one state.
type storeExport struct {
	*export
	name               string
	source             *lostSource
	laterStatesMissing bool // a later promotion may have lost changes of keys, and its states are not there yet
	remains            *store.Remains
	later              []*store.Remains           // of the same store in later states, which may have recovered messages and lost them again
	forwarded          map[string]store.Positions // by outlet; nil until a message needs it
	options            storeOptions
	born               map[message.ID]int64 // from the last dry run

	// These wait for the next dry run.
	lost                        []store.LostMessage
	meta                        map[message.ID]messageMeta
	batches                     []statefile.Batch // of those that are messages
	requestBytes, bufferedBytes int
}

// addBatch takes the messages of a batch that are cut off.
func (x *storeExport) addBatch(ctx context.Context, b *statefile.Batch, positions []int) error {
	batch, err := message.ParseBatch(b.Bytes)
	if err != nil {
		return fmt.Errorf("batch %v of store %s: %w", b.First, x.name, err)
	}
	for _, i := range positions {
		id := b.First + message.ID(i)
		l, acknowledged := x.remains.Message(batch, i, id)
		l.Durables = slices.DeleteFunc(l.Durables, func(name string) bool { return statefile.IsOutlet(name) && x.wasForwarded(ctx, name, id) })
		unwanted := len(l.Durables) == 0 && (!x.remains.Retains(id) || acknowledged && !x.request.GetRetained())
		due := !unwanted
		for n := 0; due && n < len(x.later); n++ {
			l, due = x.later[n].Due(l)
		}
		if !due {
			continue
		}
		ttl, at, _ := batch.Control(i)
		meta := messageMeta{Stamp: b.Stamp, Age: x.remains.Age(b.First, b.Stamp), TTL: ttl, DeliverAt: at}
		meta.Letter.From = deadLetteredFrom(batch, i, l.Durables)
		x.meta[id] = meta
		if n := len(x.batches); n == 0 || x.batches[n-1].First != b.First {
			kept := *b
			kept.Bytes = slices.Clone(b.Bytes)
			x.batches, x.bufferedBytes = append(x.batches, kept), x.bufferedBytes+len(b.Bytes)
		}
		if err := x.add(ctx, l); err != nil {
			return err
		}
	}
	if x.bufferedBytes >= maxBufferedBytes {
		return x.flush(ctx)
	}
	return nil
}

// wasForwarded reports whether the destination of an outlet has a message whose confirmation the old site had not stored.
// A destination that does not answer will know the message by its origin.
func (x *storeExport) wasForwarded(ctx context.Context, outlet string, id message.ID) bool {
	if x.forwarded == nil {
		x.forwarded = x.linkPositions(ctx, x.view, x.name)
	}
	return x.remains.Crossed(id, x.forwarded[outlet])
}

func (x *storeExport) add(ctx context.Context, l store.LostMessage) error {
	if len(l.Keys) > 0 && len(l.Durables) > 0 { // a recovery would give this change a newer id than one that a later promotion has lost
		l.Durables = slices.DeleteFunc(l.Durables, func(name string) bool {
			return slices.ContainsFunc(x.later, func(r *store.Remains) bool { return r.Changed(name, l.Keys[name]) })
		})
		if x.laterStatesMissing || len(l.Durables) == 0 {
			delete(x.meta, l.ID)
			return nil
		}
	}
	from := x.meta[l.ID].Letter.From
	letters := x.options.deadLetterRoutesOf(l.Durables, from)
	x.lost, x.requestBytes = append(x.lost, l), x.requestBytes+200+len(from)
	for _, name := range l.Durables {
		x.requestBytes += 2*len(name) + len(l.Keys[name]) + 10
		for _, queue := range letters[name] {
			x.requestBytes += len(queue) + 4
		}
	}
	if x.requestBytes >= maxRequestBytes {
		return x.flush(ctx)
	}
	return nil
}

// flush sends those buffered messages or deletions that the present store still needs.
func (x *storeExport) flush(ctx context.Context) error {
	lost, err := x.askLeader(ctx)
	batches := x.batches
	if err == nil && len(lost) > 0 && !lost[0].Deleted {
		lost, err = x.withoutRepublished(ctx, lost, batches)
	}
	x.lost, x.batches, x.requestBytes, x.bufferedBytes = nil, nil, 0, 0
	defer clear(x.meta)
	if err != nil || len(lost) == 0 {
		return err
	}
	if x.request.GetMark() {
		x.unrecovered[storeAtPromotion{x.name, x.source.Promotion}] = true
		return nil
	}
	if lost[0].Deleted {
		return x.send(&perdurepb.SiteLostResponse{Store: x.name, Deletions: x.protos(lost)})
	}
	if x.remains.HidesOrigins() {
		x.note("the old site ran below level 2, and did not record which messages of store %s came by a link; the link may have sent them again", x.name)
	}
	for _, b := range batches {
		var positions []int
		for n := 0; n < len(lost) && lost[n].ID < b.First+message.ID(b.Count); n++ {
			positions = append(positions, int(lost[n].ID-b.First))
		}
		if len(positions) == 0 {
			continue
		}
		r := &perdurepb.SiteLostResponse{Store: x.name, Delivery: &perdurepb.Delivery{Stamp: b.Stamp, Ids: idRanges(b.First, positions)}}
		r.Messages, lost = x.protos(lost[:len(positions)]), lost[len(positions):]
		if r.Batch, err = message.AppendSelection(nil, b.Bytes, positions); err != nil {
			return fmt.Errorf("batch %v of store %s: %w", b.First, x.name, err)
		}
		if err := x.send(r); err != nil {
			return err
		}
	}
	return nil
}

// askLeader asks the leader of the present store for a dry run with the buffered messages. It returns those that the store still needs.
func (x *storeExport) askLeader(ctx context.Context) ([]store.LostMessage, error) {
	leader, exists := x.leaders[x.name]
	if len(x.lost) == 0 || !exists && x.lost[0].Deleted {
		return nil, nil
	}
	_, topology := virtualStore(x.view, x.name)
	if topology {
		x.note("the newest changes of queues, exchanges and bindings in store %s are not recovered; "+
			"perdure site lost --definitions prints those that you must declare again", x.name)
		return nil, nil
	}
	if !exists {
		x.note("the realm has no store %s; apply a definition with it before you recover its messages", x.name)
		return x.lost, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*peers.AskTimeout)
	defer cancel()
	q := dryRunRequest{Store: x.name, Lost: x.lost, Meta: x.meta, Options: x.options}
	a, err := dryRunCall.Ask(ctx, x.Peers, leader, q)
	if err != nil {
		return nil, x.fail(fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the export is incomplete, because the leader of store %s does not answer: %v; try again",
			x.name, fault.Plain(err)))
	}
	x.unsure += a.Unsure
	x.born = a.Born
	x.addDryRun(x.name, &a)
	return a.Lost, nil
}

func (x *storeExport) protos(list []store.LostMessage) (out []*perdurepb.Lost) {
	for _, l := range list {
		p := &perdurepb.Lost{Id: uint64(l.ID), Series: l.Series, Number: uint64(l.Number), Alias: uint64(l.Alias), Born: x.born[l.ID], Rest: l.Rest}
		p.Former, p.Unretained, p.Letters = uint64(l.Former), l.Unretained, map[string]*perdurepb.LetterQueues{}
		for name, queues := range x.options.deadLetterRoutesOf(l.Durables, x.meta[l.ID].Letter.From) {
			p.Letters[name] = &perdurepb.LetterQueues{Durables: queues}
		}
		for _, name := range l.Durables {
			if successor := x.options.Successors[name]; successor != "" {
				if p.Successors == nil {
					p.Successors = map[string]string{}
				}
				p.Successors[name] = successor
			}
			if to, ok := strings.CutPrefix(name, statefile.OutletPrefix); ok {
				p.Links = append(p.Links, to)
			} else {
				p.Durables = append(p.Durables, name)
			}
		}
		if l.Deleted {
			p.DeletedKey = l.Keys[l.Durables[0]]
		}
		out = append(out, p)
	}
	return out
}

// idRanges returns the first and the last id of each run of positions.
func idRanges(first message.ID, positions []int) (ids []uint64) {
	for _, i := range positions {
		if id, n := uint64(first)+uint64(i), len(ids); n > 0 && ids[n-1]+1 == id {
			ids[n-1] = id
		} else {
			ids = append(ids, id, id)
		}
	}
	return ids
}
