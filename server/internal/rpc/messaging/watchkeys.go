package messaging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A watcher of keys has a position: the id up to which it has everything. The next key above it
// is what it gets next. So nothing is queued for a slow watcher, and values never go back.

const (
	// watchKeys is how many keys are looked for in one turn of the group.
	watchKeys = 256
	// watchBytes is about how much is sent in one frame.
	watchBytes = 256 << 10
	// feedBytes is that for a gateway, whose watches have small windows.
	feedBytes = 64 << 10
	// narrowKeys is the most keys of a prefix that a new watcher takes from the tree of keys, in one turn. For
	// a wider prefix it goes through all keys in the order of their ids.
	narrowKeys = 8192
)

// keyStream is what the streams of WatchKeys have in common.
type keyStream struct {
	messaging *Messaging
	target    *route.Target
	stream    perdurepb.Messages_WatchKeysServer
	request   *perdurepb.WatchKeysRequest
	opened    *perdurepb.KeysOpened
	read      keyReader
	held      *meter.Call
	feed      *meter.Feed
	consumer  *meter.Consumer
}

// keyWatch is one watcher's stream.
type keyWatch struct {
	*keyStream
	matcher *message.Matcher
	watcher service.Watcher
	full    int // bytes of a frame

	at      message.ID      // the watcher has everything up to it
	until   message.ID      // up to here it gets present values only
	key     string          // where to continue while the keys are read in order
	scans   bool            // they are
	narrow  bool            // the present values may be few, and are not looked up yet
	present bool            // the watcher knows that it has all values
	owed    map[string]bool // keys whose messages were gone from the log: they have changed
	missing int             // how often the watcher waited for them
	wake    process.Signal
}

// WatchKeys implements perdurepb.MessagesServer.
func (msg *Messaging) WatchKeys(m *perdurepb.WatchKeysRequest, stream perdurepb.Messages_WatchKeysServer) error {
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	var err error
	w := &keyWatch{
		keyStream: &keyStream{messaging: msg, stream: stream, request: m, held: meter.Of(stream.Context())},
		at:        message.ID(m.GetAfterId()), until: message.ID(m.GetUntilId()),
		scans: m.GetOnce(), narrow: !m.GetOnce() && m.GetPrefix() != "", owed: map[string]bool{}, wake: process.NewSignal(),
	}
	if w.matcher, err = message.ParseMatcher(translate.OrAll(m.GetMatcher())); err != nil {
		return fault.Of(err)
	}
	run := w.run
	if m.GetOrdered() {
		if !m.GetOnce() || !w.matcher.All() {
			return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "keys come in order only with once, and without a matcher")
		}
		run = (&keyRange{keyStream: w.keyStream}).run
	}
	stale := uint64(0)
	if m.GetOnce() {
		stale = m.GetStaleMs()
	}
	if w.target, err = msg.Finder.FreshTarget(ctx, m.GetEndpoint(), stale); err != nil {
		return msg.keysFault(err, w.target)
	}
	release, err := msg.Streams.Add(guard.OwnerOf(ctx), w.target.Store.ID, cancel)
	if err != nil {
		return err
	}
	defer release()
	if w.opened, err = msg.openKeyed(ctx, w.target, m.GetDurable(), m.GetKind(), m.GetName(), keysKnown{m.GetLineage(), max(w.at, w.until), true}); err != nil {
		return msg.keysFault(err, w.target)
	}
	w.read = msg.keyReader(ctx, w.target, w.opened.GetDurable())
	w.feed, w.consumer = msg.Guard.Feed(ctx, w.target.Store.Name), guard.Reader(stream, w.target.Store.Name, cancel)
	w.consumer.Flush = func() error { return guard.FlushKeys(ctx, stream) }
	w.full = watchBytes
	if guard.OfGateway(ctx) {
		w.full = feedBytes
	}
	if err = msg.Process.SendUntil(ctx, run); err == nil {
		return nil
	}
	return w.target.StreamEnd(stream.Context(), err)
}

// sendOpened sends the first frame.
func (s *keyStream) sendOpened() error {
	o, tuning := s.opened, s.target.Cluster.Tuning
	o.HeartbeatMs, o.TimeoutMs = uint64(tuning.ClientHeartbeat.Milliseconds()), uint64(tuning.ClientTimeout.Milliseconds())
	return s.stream.Send(&perdurepb.WatchKeysResponse{Opened: o})
}

// frame calls fill, which reads values and sends one frame. If a value needs more room, frame reserves that, and calls fill again.
func (s *keyStream) frame(ctx context.Context, fill func() error) error {
	return s.feed.Deliver(ctx, s.consumer, 0, func(room meter.Grant) error { return s.read.within(room, fill) })
}

// sendValues sends a frame whose values have size bytes. It counts at most a usual frame, because the feed has reserved memory for a larger one.
func (s *keyStream) sendValues(r *perdurepb.WatchKeysResponse, size int) error {
	return s.held.Behind(min(size, 2*watchBytes), func() error { return s.stream.Send(r) })
}

func sizeOf(v *perdurepb.KeyedValue) int { return len(v.Key) + len(v.Body) + len(v.Message) }

// lostValue adds the key to an error that says that its value is lost.
func (s *keyStream) lostValue(v *store.Value, err error) error {
	if _, lost := fault.LostEntry(err); !lost {
		return err
	}
	f := s.target.Fault(err)
	f.Text = fmt.Sprintf("key %.200q: %s", v.Key, f.Text)
	return f
}

// run sends values until the watcher has enough.
func (w *keyWatch) run(ctx context.Context) error {
	t, o := w.target, w.opened
	if known := w.request.GetLineage(); known != 0 && known != o.GetLineage() {
		return w.replaced()
	}
	var behind error
	if err := t.Do(ctx, func(svc *service.Core) {
		if d, ok := svc.DurableByName(t.Store.ID, o.GetDurable()); ok {
			w.watcher.Durable = d.ID()
		}
		if st, ok := svc.Store(t.Store.ID); ok {
			behind = w.begin(st)
		}
	}); err != nil {
		return err
	}
	w.watcher.Prefix, w.watcher.Wake = w.request.GetPrefix(), w.wake.Send
	defer t.Service.Group.Go(func(cluster.Now) { t.Service.Core.Unwatch(&w.watcher) })
	if err := t.Do(ctx, func(svc *service.Core) { svc.Watch(&w.watcher) }); err != nil {
		return err
	}
	if o.LastId = uint64(w.until); !w.request.GetOnce() {
		o.DurableId = w.watcher.Durable
	}
	if err := w.sendOpened(); err != nil {
		return err
	}
	if behind != nil {
		return behind // after Opened, because clients begin again only then
	}
	beat := time.NewTicker(max(time.Millisecond, t.Cluster.Tuning.ClientHeartbeat/2))
	defer beat.Stop()
	for {
		values, more, err := w.look(ctx)
		if err != nil {
			return err
		}
		if err := w.send(ctx, values, !more); err != nil || w.present && w.request.GetOnce() {
			return err
		}
		if more {
			continue
		}
		if err := w.wait(ctx, beat.C); err != nil {
			return err
		}
	}
}

// begin decides where the watcher begins, in a turn of the group. It returns an error if a stream cannot
// continue at its position.
//
// A position before a fork is good only if the watcher had all keys as they were there. Otherwise the
// server may have left out a change because of a later one that is lost.
func (w *keyWatch) begin(st store.Store) error {
	r, position := w.request, max(w.at, w.until)
	forked := position != 0 && st.ForkedSince(position)
	switch start := r.GetStart(); {
	case position == 0:
	case start == perdurepb.WatchKeysRequest_START_UNSPECIFIED:
		if forked && (st.Lost(position) || !r.GetComplete() || w.opened.GetCreated()) {
			return fault.Newf(perdurepb.Reason_REASON_COMPACTED, "the ids of store %s have jumped since %v, and changes before that may be lost; begin with the present values", st.Name(), position)
		}
		return nil
	case forked, start == perdurepb.WatchKeysRequest_START_REVISION && (position > st.LastID() || st.Reused(position)):
		w.at, w.opened.NewSnapshot = 0, true
	default:
		return nil
	}
	w.until = st.LastID()
	return nil
}

func (w *keyWatch) replaced() error {
	return fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "store %s has another history than the watcher knows: a saved state was loaded, or the store began anew; begin with the present values", w.target.Store.Name)
}

func (w *keyWatch) logAhead() error {
	return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the log of service %s has replaced its content, and the service has not yet; try again", w.target.Service.Name)
}

// wait waits for changes, and sends heartbeats meanwhile.
func (w *keyWatch) wait(ctx context.Context, beat <-chan time.Time) error {
	if len(w.owed) == 0 {
		w.missing = 0
	} else { // the log is ahead of the service, or the next change is about to come
		if w.missing++; w.missing > missingMost {
			return w.logAhead()
		}
		select {
		case <-time.After(missingPause): // poll: the end of an installation causes no notification here
			return nil
		case <-w.wake:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for {
		select {
		case <-w.wake:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-beat:
			w.read = w.messaging.keyReader(ctx, w.target, w.opened.GetDurable()) // an idle watcher keeps no entry
			if !w.held.Left() {
				continue // the client has something to read
			}
			if err := w.heartbeat(ctx); err != nil {
				return err
			}
		}
	}
}

// heartbeat sends the position of an idle watcher. That is behind the changes of other prefixes, so that the
// client can continue there after the durable has forgotten their deletions.
func (w *keyWatch) heartbeat(ctx context.Context) error {
	if w.watcher.Prefix != "" {
		var after, last message.ID
		if err := w.target.Do(ctx, func(*service.Core) { after, last = w.watcher.Unseen() }); err != nil {
			return err
		}
		if last == 0 {
			w.at = max(w.at, after)
		}
	}
	return w.stream.Send(&perdurepb.WatchKeysResponse{NextId: uint64(w.at)})
}

// look finds the next changes in a turn of the group. more is false if there are no others yet.
func (w *keyWatch) look(ctx context.Context) (values []store.Value, more bool, err error) {
	t := w.target
	turn := t.Do(ctx, func(svc *service.Core) {
		d, found := svc.DurableByName(t.Store.ID, w.opened.GetDurable())
		if found {
			svc.Use(d.ID())
		}
		st, _ := svc.Store(t.Store.ID)
		_, leads := svc.Leads()
		after, last := w.watcher.Unseen()
		w.at = max(w.at, after)
		switch {
		case t.StoreLineage(svc) != w.opened.GetLineage():
			err = w.replaced()
		case !found || !d.Kind().Keyed() || d.ID() != w.watcher.Durable && d.Dynamic():
			err = keyedDeleted(w.opened.GetDurable())
		case d.ID() != w.watcher.Durable:
			err = fault.Newf(perdurepb.Reason_REASON_COMPACTED, "the definition has adopted or replaced durable %s; begin with the present values", d.Name())
		case !leads && w.request.GetStaleMs() == 0:
			err = t.NotLeader()
		case st.LastID() < max(w.at, w.until):
			err = fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s does not have all messages yet that the client knows; ask another server", w.messaging.Process.Name)
		case d.Forgotten() > max(w.at, w.until):
			err = fault.Newf(perdurepb.Reason_REASON_COMPACTED, "durable %s has forgotten the deletions up to %v, and the client has those up to %v; begin with the present values", d.Name(), d.Forgotten(), max(w.at, w.until))
		}
		if err != nil {
			return
		}
		if w.scans {
			values = d.Values(nil, w.request.GetPrefix(), w.key, watchKeys)
			if w.scans = len(values) == watchKeys; w.scans {
				w.key = values[len(values)-1].Key + "\x00"
			} else {
				w.at = w.until
			}
			more = true // the changes since until follow
			return
		}
		if values, more = w.changes(d, last); more {
			w.at = values[len(values)-1].ID
		} else {
			w.at = st.LastID()
			w.watcher.Rest(w.at)
		}
	})
	return values, more, errors.Join(turn, err)
}

// changes returns the next changes, in a turn of the group. None after the id last has the watcher's prefix.
func (w *keyWatch) changes(d store.Durable, last message.ID) (values []store.Value, more bool) {
	// Keys that have changed since the watcher began belong to the present values, too.
	if w.narrow && w.at < w.until {
		w.narrow = false
		if values = d.Values(nil, w.request.GetPrefix(), "", narrowKeys+1); len(values) <= narrowKeys {
			values = slices.DeleteFunc(values, func(v store.Value) bool { return v.ID <= w.at || v.ID > w.until })
			slices.SortFunc(values, func(a, b store.Value) int { return cmp.Compare(a.ID, b.ID) })
			return d.Changes(values, w.until, w.until, math.MaxInt), false
		}
	}
	if last <= w.at {
		return nil, false
	}
	most := int(min(last-w.at, watchKeys))
	values = d.Changes(nil, w.at, w.until, most)
	more = len(values) == most && values[most-1].ID < last
	if more && !w.present && !w.request.GetOnce() && w.until != 0 && values[most-1].ID >= w.until {
		return d.Changes(values, values[most-1].ID, w.until, math.MaxInt), false
	}
	return values, more
}

// send sends what the watcher wants of the values. all says that there were no others.
func (w *keyWatch) send(ctx context.Context, found []store.Value, all bool) error {
	for done := false; !done; {
		r, size := &perdurepb.WatchKeysResponse{}, 0
		err := w.frame(ctx, func() error {
			for ; len(found) > 0 && size < w.full; found = found[1:] {
				v, err := w.value(ctx, &found[0])
				if len(r.Values) > 0 && errors.Is(err, cluster.ErrDamaged) {
					break // the client gets the values before it
				}
				if err != nil {
					return w.lostValue(&found[0], err)
				}
				if v != nil {
					r.Values = append(r.Values, v)
					size += sizeOf(v)
				}
			}
			done = len(found) == 0 && size < w.full
			if done {
				return w.sendLast(r, size, all)
			}
			if !w.scans {
				r.NextId = r.Values[len(r.Values)-1].Id // the client may continue here
			}
			return w.sendValues(r, size)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendLast sends the frame that ends the values of one look, unless it would tell the watcher nothing.
func (w *keyWatch) sendLast(r *perdurepb.WatchKeysResponse, size int, all bool) error {
	if !w.scans {
		r.NextId = uint64(w.at)
	}
	r.Complete = all && len(w.owed) == 0
	if !w.present && w.at >= w.until && !w.scans && len(w.owed) == 0 && (all || !w.request.GetOnce()) {
		w.present, r.Present = true, true
	}
	if len(r.Values) == 0 && !r.Present {
		return nil
	}
	return w.sendValues(r, size)
}

// value returns what the watcher gets of a change, or nil.
func (w *keyWatch) value(ctx context.Context, f *store.Value) (*perdurepb.KeyedValue, error) {
	if !strings.HasPrefix(f.Key, w.request.GetPrefix()) {
		return nil, nil
	}
	delete(w.owed, f.Key)
	for polls := 0; ; {
		v, err := w.load(f)
		if !errors.Is(err, cluster.ErrCollected) {
			return v, err
		}
		var now store.Value
		if err := w.target.Do(ctx, func(svc *service.Core) {
			if d, ok := svc.Durable(w.watcher.Durable); ok && w.target.StoreLineage(svc) == w.opened.GetLineage() {
				now, _ = d.Value([]byte(f.Key))
			}
		}); err != nil {
			return nil, err
		}
		switch {
		case now.ID != f.ID:
			w.owed[f.Key] = true // it has changed, so it comes again
			return nil, nil
		case now.Batch != f.Batch:
			f.Batch = now.Batch // its message has moved
		case polls == missingMost:
			return nil, w.logAhead()
		default:
			// The log has installed a snapshot. In that, the message may only have moved, and then it never comes again.
			if polls++; !process.Pause(ctx, missingPause) { // poll: the end of an installation causes no notification here
				return nil, context.Cause(ctx)
			}
		}
	}
}

// load reads the message of a change. Its error may be cluster.ErrCollected.
func (w *keyWatch) load(f *store.Value) (*perdurepb.KeyedValue, error) {
	v := &perdurepb.KeyedValue{Key: f.Key, Id: uint64(f.ID), Updates: f.Updates, Deleted: f.Deleted}
	if f.Deleted {
		return v, nil
	}
	if !w.matcher.All() {
		if err := w.read.open(f); err != nil {
			return nil, err
		}
		if !w.read.matches(w.matcher, f) {
			if v.Deleted = true; f.ID <= w.until {
				return nil, nil
			}
			return v, nil
		}
	}
	return v, w.read.read(f, v)
}
