package messaging

import (
	"context"
	"errors"
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A browser reads messages without settling them. Every service of a cluster can serve it,
// because all have the data; but only the leader knows which messages are free. The service first
// makes sure that it has what the browser may expect. Then it looks for messages in short turns of
// the group, and reads and sends them outside of these. It holds one log entry in memory, however slowly
// the browser reads.

const (
	// A log may have dropped a batch that its service still lists: while a snapshot is being
	// installed, the log is ahead. So the service is asked again, this often.
	missingMost  = 50
	missingPause = 20 * time.Millisecond
)

// browsing is one browser's stream.
type browsing struct {
	messaging *Messaging
	target    *route.Target
	stream    perdurepb.Messages_BrowseServer
	request   *perdurepb.BrowseRequest
	reading   store.Reading
	matcher   *message.Matcher

	retainedFrom message.ID // set if the retention has dropped the start

	lineage  uint64
	forks    []*perdurepb.Fork
	putsFrom message.ID
	hasMaps  bool   // independent ones
	left     uint64 // messages to send; 0 is no limit
	beat     time.Duration
	sent     time.Time // the last frame
	missing  int       // how often the batch at reading.From was missing
	chosen   []int     // scratch
	feed     *meter.Feed
	consumer *meter.Consumer
	delays   []store.RunningDelays // for each batch of the last look
	entry    raftlog.EntryReader   // kept while the next batch lies in the same entry
}

// Browse implements perdurepb.MessagesServer.
func (msg *Messaging) Browse(m *perdurepb.BrowseRequest, stream perdurepb.Messages_BrowseServer) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	release, err := msg.Streams.Add(guard.OwnerOf(ctx), 0, cancel)
	if err != nil {
		return err
	}
	defer release()
	b := &browsing{messaging: msg, stream: stream, request: m, left: m.GetLimit()}
	if b.matcher, err = message.ParseMatcher(translate.OrAll(m.GetMatcher())); err != nil {
		return fault.Of(err)
	}
	if m.GetFree() && m.GetDurable() == "" {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "only a durable has free messages; name one")
	}
	if b.target, err = msg.Finder.ReadTarget(m.GetEndpoint()); err == nil && m.GetFree() {
		b.target, err = msg.Finder.StreamTarget(m.GetEndpoint(), 0)
	}
	if err != nil {
		return fault.Of(err)
	}
	b.beat = b.target.Cluster.Tuning.ClientHeartbeat / 2
	b.feed, b.consumer = msg.Guard.Feed(ctx, b.target.Store.Name), guard.Reader(stream, b.target.Store.Name, cancel)
	b.consumer.Every, b.consumer.Heartbeat = b.target.Cluster.Tuning.ClientHeartbeat, func() error { return b.send(&perdurepb.BrowseResponse{}) }
	if err := msg.Finder.AwaitFresh(ctx, b.target, time.Duration(min(m.GetStaleMs(), route.MaxStaleMs))*time.Millisecond); err != nil {
		return msg.browseEnd(stream.Context(), err, b.target)
	}
	return msg.browseEnd(stream.Context(), msg.Process.SendUntil(ctx, b.run), b.target)
}

// browseEnd returns what a browser's stream that ended with err returns to gRPC. ctx is gRPC's.
func (msg *Messaging) browseEnd(ctx context.Context, err error, t *route.Target) error {
	if err == nil {
		return nil
	}
	if gone := fault.ClientGone(ctx, err); gone != nil {
		return gone
	}
	f := fault.Of(t.NameLost(err))
	if f.Reason == perdurepb.Reason_REASON_INTERNAL || f.Reason == perdurepb.Reason_REASON_CORRUPT {
		msg.Process.Logger.Error("browsing failed", "cluster", t.Cluster.Name, "store", t.Store.Name, "err", err)
	}
	return f
}

// run sends the messages, and returns nil after the last one.
func (b *browsing) run(ctx context.Context) error {
	m := b.request
	b.lineage = m.GetLineage()
	b.reading = store.Reading{
		Store: b.target.Store.ID, Since: m.GetFromStamp(), From: message.ID(m.GetFromId()), Until: message.ID(m.GetUntilId()),
	}
	opened := &perdurepb.BrowseOpened{
		Server: b.messaging.Process.Name, Store: b.target.Store.Name, Free: m.GetFree(),
		HeartbeatMs: uint64(b.target.Cluster.Tuning.ClientHeartbeat.Milliseconds()), TimeoutMs: uint64(b.target.Cluster.Tuning.ClientTimeout.Milliseconds()),
	}
	found, next, err := b.look(ctx)
	if err != nil {
		return err
	}
	opened.LastId, opened.Lineage, opened.Forks, opened.IndependentMaps = uint64(b.reading.Until), b.lineage, b.forks, b.hasMaps
	opened.PutsFrom, opened.RetainedFrom = uint64(b.putsFrom), uint64(b.retainedFrom)
	if err := b.send(&perdurepb.BrowseResponse{Opened: opened}); err != nil {
		return err
	}
	for {
		for i := range found {
			var more bool
			err := b.feed.Deliver(ctx, b.consumer, int64(found[i].Bytes), func(room meter.Grant) (err error) {
				more, err = b.deliver(room, &found[i], b.delays[i])
				return err
			})
			if i+1 == len(found) || found[i+1].Index != found[i].Index {
				b.entry = raftlog.EntryReader{}
			}
			if errors.Is(err, cluster.ErrCollected) {
				if next, err = b.miss(ctx, &found[i]); err == nil {
					break
				}
			}
			if err != nil || !more {
				return err
			}
			b.missing = 0
			if err := b.keepalive(found[i].Last() + 1); err != nil {
				return err
			}
		}
		if next == 0 {
			return nil
		}
		b.reading.From = next
		if found, next, err = b.look(ctx); err != nil {
			return err
		}
		if err := b.keepalive(b.reading.From); err != nil {
			return err
		}
	}
}

// look finds the next batches in a turn of the group. The store and the durable must still be
// those with which the browser began.
func (b *browsing) look(ctx context.Context) (found []store.Found, next message.ID, err error) {
	t, name := b.target, b.request.GetDurable()
	turn := t.Do(ctx, func(svc *service.Core) {
		st, ok := svc.Store(t.Store.ID)
		if !ok {
			err = fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet, or not any more; try again", t.Cluster.Name, t.Store.Name)
			return
		}
		lineage := t.StoreLineage(svc)
		if b.lineage != 0 && b.lineage != lineage {
			err = fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "store %s has another history than the browser knows: a saved state was loaded, or the store began anew; begin again", t.Store.Name)
			return
		}
		if st.Lost(b.reading.Until) {
			err = fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "the cluster of store %s was formed again while the store was read, and has lost message %v; begin again", t.Store.Name, b.reading.Until)
			return
		}
		b.lineage, b.forks, b.hasMaps = lineage, forksProto(st), st.HasIndependentMaps()
		b.putsFrom = svc.Machine.PutsFrom(st)
		start := &perdurepb.From{Id: b.request.GetFromId(), Time: b.request.GetFromStamp(), Exact: true}
		if r := t.Reach(svc, start); r.Gone && name == "" {
			b.retainedFrom = r.First
		}
		if b.reading.Until == 0 {
			b.reading.Until = st.LastID()
		} else if b.reading.Until > st.LastID() { // possible only if staleness is allowed
			err = fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s on server %s does not have all messages yet that the browser expects; ask another server", t.Service.Name, b.messaging.Process.Name)
			return
		}
		if name != "" {
			d, ok := svc.DurableByName(t.Store.ID, name)
			if !ok {
				err = fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %s", t.Store.Name, name)
				return
			}
			b.reading.Durable = d.ID()
		}
		found, next = svc.Browse(b.reading, hosted.BrowseBatches)
		if b.request.GetFree() {
			found = svc.Unheld(b.reading.Durable, found)
			if _, leads := svc.Leads(); !leads {
				err = fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s no longer leads cluster %s, and only the leader knows which messages are free", b.messaging.Process.Name, t.Cluster.Name)
			}
		}
		b.delays = b.delays[:0]
		for i := range found {
			b.delays = append(b.delays, svc.RunningDelays(t.Store.ID, &found[i]))
		}
	})
	return found, next, errors.Join(turn, err)
}

// miss is called when the log does not have a batch any more. Usually all durables have settled
// it meanwhile; then the service does not list it any more either. It returns where to look
// again.
func (b *browsing) miss(ctx context.Context, f *store.Found) (from message.ID, err error) {
	if b.missing++; b.missing > missingMost {
		return 0, fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the log of service %s has replaced its content, and the service has not yet; try again, or ask another server", b.target.Service.Name)
	}
	if b.missing > 1 {
		if !process.Pause(ctx, missingPause) { // poll: the end of an installation causes no notification here
			return 0, context.Cause(ctx)
		}
	}
	return f.Runs[0].First, nil
}

// deliver reads a batch from the log, and sends the messages of it that the browser wants. more
// is false if the limit is reached.
func (b *browsing) deliver(room meter.Grant, f *store.Found, delays store.RunningDelays) (more bool, err error) {
	if b.entry.Index() != f.Index {
		b.entry = b.target.Service.Log.EntryReader(f.Index, nil)
	}
	data, err := b.entry.Read(int(f.Offset), int(f.Offset)+int(f.Bytes))
	if errors.Is(err, raftlog.ErrOutside) {
		return false, fault.Damaged(f, err)
	}
	if err == nil {
		err = room.Check(rawSize(data)) // the matcher, the selection or a gateway may decompress it
	}
	if err != nil {
		return false, err
	}
	r := &perdurepb.BrowseResponse{Delivery: &perdurepb.Delivery{Stamp: f.Stamp}, Batch: data}
	moved, by := delays.Moved(r.Batch)
	r.MovedBy = by
	for _, run := range moved {
		r.Moved = append(r.Moved, uint64(run.First), uint64(run.Last))
	}
	positions, err := b.choose(f, r.Batch)
	if err != nil {
		return false, fault.Damaged(f, err)
	}
	if len(positions) == 0 {
		return true, nil
	}
	if len(positions) < int(f.Count) {
		// The stream may still hold the bytes that were sent last, so each frame has its own.
		if r.Batch, err = message.AppendSelection(nil, r.Batch, positions); err != nil {
			return false, fault.Damaged(f, err)
		}
	}
	describe(r.Delivery, f, positions)
	if b.left > 0 {
		if b.left -= uint64(len(positions)); b.left == 0 {
			return false, b.send(r)
		}
	}
	return true, b.send(r)
}

// choose returns the positions of the messages in a batch that match, up to the limit.
func (b *browsing) choose(f *store.Found, data []byte) (positions []int, err error) {
	var batch message.Batch
	positions = b.chosen[:0]
	defer func() { b.chosen = positions }()
	if !b.matcher.All() {
		if batch, err = message.ParseBatch(data); err != nil {
			return nil, err
		}
		if batch.Count() != int(f.Count) {
			return nil, fmt.Errorf("it has %d messages, not %d", batch.Count(), f.Count)
		}
	}
	for _, r := range f.Runs {
		for id := r.First; id <= r.Last; id++ {
			if b.left > 0 && uint64(len(positions)) == b.left {
				return positions, nil
			}
			if at := int(id - f.First); b.matcher.All() || b.matcher.Match(batch, at) {
				positions = append(positions, at)
			}
		}
	}
	return positions, nil
}

// describe adds the ids and the delivery counts of the messages at some positions of a batch.
func describe(d *perdurepb.Delivery, f *store.Found, positions []int) {
	counts := f.Counts
	for i, at := range positions {
		id := f.First + message.ID(at)
		if n := len(d.Ids); n > 0 && d.Ids[n-1] == uint64(id)-1 {
			d.Ids[n-1]++
		} else {
			d.Ids = append(d.Ids, uint64(id), uint64(id))
		}
		for len(counts) > 0 && counts[0].ID < id {
			counts = counts[1:]
		}
		if len(counts) > 0 && counts[0].ID == id {
			d.Counted = append(d.Counted, uint32(i))
			d.Ended, d.Possible = append(d.Ended, counts[0].Ended), append(d.Possible, counts[0].Possible)
		}
	}
}

// keepalive tells the browser how far the server is, if nothing was sent for a while.
func (b *browsing) keepalive(next message.ID) error {
	if time.Since(b.sent) < b.beat {
		return nil
	}
	return b.send(&perdurepb.BrowseResponse{NextId: uint64(next)})
}

func (b *browsing) send(r *perdurepb.BrowseResponse) error {
	err := b.stream.Send(r)
	b.sent = time.Now()
	return err
}
