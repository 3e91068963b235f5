package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/message"
)

// follower gets the present values of a last-value or map durable, and then their changes. It
// continues at the next leader, without gaps. If the cluster has forgotten deletions that it
// missed, it gets all present values again, and finds out itself what is gone.
type follower struct {
	stream  route.Resumable[*keysLink]
	request *perdurepb.WatchKeysRequest // for what the application has not got yet
	opened  *perdurepb.KeysOpened       // the last one
	take    func([]keyEvent) error      // gets the events; an error ends the follower
	// recreates, if not nil, is Map.recreates.
	recreates func(context.Context, error) bool

	// known are the keys that the application has. It is nil if the application asked for the
	// changes after a revision, or for new snapshots: then it knows them itself.
	known    map[string]knownKey
	round    uint32 // counts the times that all values were sent
	complete bool   // the application was told that it has all values
	anew     bool   // the next event begins a snapshot that the application has not asked for

	snapshots bool              // see WithNewSnapshots
	mapID     uint64            // of the durable whose keys the application has; 0 if it is not known
	place     *forgateway.Place // where the application is, until a stream has opened there
}

type knownKey struct {
	id, updates uint64
	round       uint32
}

// keysLink is a stream of keys from one server.
type keysLink struct {
	*route.Link
	stream grpc.ServerStreamingClient[perdurepb.WatchKeysResponse]
	opened *perdurepb.KeysOpened
}

// watchKeys opens a stream of keys at one server. It completes the request with the endpoint and the
// client's name.
func watchKeys(ctx context.Context, to *route.Link, request *perdurepb.WatchKeysRequest) (*keysLink, error) {
	request.Endpoint, request.Name = to.Endpoint, to.Router.Config.Name
	l := &keysLink{Link: to}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		if l.stream, err = messages.WatchKeys(l.Ctx, request); err != nil {
			return err
		}
		first, err := l.stream.Recv()
		if l.opened = first.GetOpened(); err == nil && l.opened == nil {
			return clienterr.Refusal(ErrInternal, nil, "server %s did not say what it sends", l.Address)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l.Watch(l.opened.GetHeartbeatMs(), l.opened.GetTimeoutMs())
	l.Pause()
	return l, nil
}

// next waits for a frame. It skips those with which a server learns that its gateway has read a large value.
func (l *keysLink) next() (*perdurepb.WatchKeysResponse, error) {
	for {
		r, err := route.AwaitFrame(l.Link, l.stream)
		if r.GetRoomBytes() == 0 {
			return r, err
		}
	}
}

// keyEvent is what a follower tells the application.
type keyEvent struct {
	*perdurepb.KeyedValue            // nil at the end of the snapshot
	missed                uint64     // updates that this one replaces
	anew                  bool       // see Delivery.NewSnapshot
	until                 message.ID // at the end of the snapshot: the application has everything up to it
	began                 uint64     // the store's last id when the snapshot began; only if the follower keeps no keys
}

// follow returns a follower that ends with life. The caller sets take, and runs its stream.
func follow(life context.Context, to route.Target, r *perdurepb.WatchKeysRequest) *follower {
	f := &follower{request: r}
	f.stream = route.Resumable[*keysLink]{
		Target: to, Life: life, Open: f.openLink, Serve: f.serve,
		Resuming: func(err error) {
			to.Router.Config.Log.Info("following keys continues", "endpoint", to.Endpoint, "durable", f.opened.GetDurable(), "err", err)
		},
	}
	if r.AfterId == 0 {
		f.known = map[string]knownKey{}
	}
	return f
}

// again asks for all present values if err says that the follower cannot continue where it is. It
// reports whether it did so. If the store was replaced, ids have another meaning.
func (f *follower) again(err error) bool {
	replaced := errors.Is(err, ErrEpochChanged)
	if f.known == nil && !f.snapshots || !replaced && !errors.Is(err, ErrCompacted) {
		return false
	}
	f.request.AfterId, f.request.UntilId, f.request.Lineage, f.request.Complete = 0, 0, 0, false
	f.round, f.mapID, f.place = f.round+1, 0, nil
	if f.snapshots {
		f.complete, f.anew = false, true
	}
	if replaced {
		for key, k := range f.known {
			f.known[key] = knownKey{updates: math.MaxUint64, round: k.round}
		}
	}
	return true
}

// openLink opens a stream at one server.
func (f *follower) openLink(ctx context.Context, to *route.Link) (*keysLink, error) {
	l, err := watchKeys(ctx, to, f.request)
	switch {
	case f.recreates != nil && f.recreates(ctx, err):
		f.request.Complete = false // the new durable lacks the keys
		return nil, route.Reopen(err)
	case (f.opened != nil || f.snapshots) && f.again(err):
		return nil, route.Reopen(err)
	case err != nil:
		return nil, err
	}
	if !f.continues(l.opened) { // this durable knows nothing of the keys that went with the other
		l.End()
		f.again(ErrCompacted)
		return nil, route.Reopen(ErrCompacted)
	}
	f.opened, f.request.Start = l.opened, perdurepb.WatchKeysRequest_START_UNSPECIFIED
	if f.opened.GetNewSnapshot() {
		if f.request.AfterId, f.complete, f.anew = 0, false, true; !f.snapshots {
			f.known = map[string]knownKey{}
		}
	}
	if f.request.AfterId == 0 || f.request.UntilId != 0 {
		f.request.UntilId = f.opened.GetLastId()
	}
	f.request.Lineage = f.opened.GetLineage()
	return l, nil
}

// serve passes on what one link brings, and returns why it has ended.
func (f *follower) serve(l *keysLink) error {
	defer l.End()
	for {
		r, err := l.next()
		if err != nil {
			if err = l.Reason(err); f.again(err) {
				return route.Reopen(err)
			}
			return err
		}
		if idle := len(r.GetValues()) == 0; idle && l.MayMove(false) {
			l.Move()
		}
		if events := f.events(r); len(events) > 0 {
			events[0].anew, f.anew = f.anew, false
			if err := f.take(events); err != nil {
				return err
			}
		}
		f.request.AfterId = max(f.request.AfterId, r.GetNextId())
		f.request.Complete = r.GetComplete() || len(r.GetValues()) == 0 && !r.GetPresent() // or a heartbeat
	}
}

// events returns what a frame tells the application.
func (f *follower) events(r *perdurepb.WatchKeysResponse) (events []keyEvent) {
	for _, v := range r.GetValues() {
		if f.known == nil {
			events = append(events, keyEvent{KeyedValue: v, began: f.request.UntilId})
			continue
		}
		k, known := f.known[v.GetKey()]
		if !known && v.GetDeleted() {
			continue
		}
		e := keyEvent{KeyedValue: v}
		if known && v.GetUpdates() > k.updates {
			e.missed = v.GetUpdates() - k.updates - 1
		}
		if v.GetDeleted() {
			delete(f.known, v.GetKey())
		} else {
			f.known[v.GetKey()] = knownKey{v.GetId(), v.GetUpdates(), f.round}
		}
		if !known || k.id != v.GetId() {
			events = append(events, e)
		}
	}
	if !r.GetPresent() {
		return events
	}
	if events = append(events, f.gone()...); !f.complete {
		f.complete = true
		events = append(events, keyEvent{until: message.ID(r.GetNextId())})
	}
	return events
}

// gone returns the deletion of the keys that were not among all present values.
func (f *follower) gone() (events []keyEvent) {
	for key, k := range f.known {
		if k.round != f.round {
			delete(f.known, key)
			events = append(events, keyEvent{KeyedValue: &perdurepb.KeyedValue{Key: key, Id: f.opened.GetLastId(), Deleted: true}})
		}
	}
	slices.SortFunc(events, func(a, b keyEvent) int { return cmp.Compare(a.Key, b.Key) })
	return events
}

// keyChunk returns the deliveries of some events.
func keyChunk(o *perdurepb.KeysOpened, events []keyEvent) *chunk {
	opened := &perdurepb.SubscribeOpened{Store: o.GetStore(), Durable: o.GetDurable(), DurableId: o.GetDurableId(), Kind: o.GetKind(), Lineage: o.GetLineage()}
	return &chunk{payload: noPayload, counts: noCounts, link: &subscribeLink{opened: opened}, events: events, drained: make(chan struct{})}
}

// popEvent is pop for the changes of keys.
func (c *chunk) popEvent() (Delivery, bool) {
	if c.next == len(c.events) {
		return Delivery{}, false
	}
	d := Delivery{c: c, pos: c.next}
	if v := c.events[c.next].KeyedValue; v != nil {
		d.id = message.ID(v.GetId())
	}
	if c.next++; c.next == len(c.events) {
		close(c.drained)
	}
	return d, true
}

// event returns the change of a key that the delivery tells, or nil if it is another delivery.
func (d Delivery) event() *keyEvent {
	if d.c == nil || d.c.events == nil {
		return nil
	}
	return &d.c.events[d.pos]
}

// Deleted reports whether the delivery says that the key was deleted, or that its newest message
// does not match any more. It has no message then. Only last-value and map durables deliver this.
func (d Delivery) Deleted() bool {
	e := d.event()
	return e != nil && e.GetDeleted()
}

// Missed returns how many updates of the key this one replaces: the subscriber was slower than the
// publishers. Only last-value and map durables skip updates.
func (d Delivery) Missed() uint64 {
	if e := d.event(); e != nil {
		return e.missed
	}
	return 0
}

// EndOfSnapshot reports whether the delivery only says that the subscriber has all values that
// were present when it subscribed. Changes follow. Last-value and map durables deliver this once.
func (d Delivery) EndOfSnapshot() bool {
	e := d.event()
	return e != nil && e.KeyedValue == nil
}

// messageOf decodes the message of a key.
func messageOf(v *perdurepb.KeyedValue, field string) (message.Message, error) {
	if len(v.GetMessage()) == 0 {
		m := message.Message{Body: v.GetBody()}
		if field == "" {
			m.Key = v.GetKey()
		}
		return m, nil
	}
	b, err := message.ParseBatch(v.GetMessage())
	if err != nil {
		return message.Message{}, err
	}
	return b.Message(0)
}

// bodyOf returns the body of the message of a key.
func bodyOf(v *perdurepb.KeyedValue) []byte {
	if len(v.GetMessage()) == 0 {
		return v.GetBody()
	}
	m, err := messageOf(v, "")
	if err != nil {
		return nil
	}
	return m.Body
}

// continues reports whether a stream is of the map whose keys the application has, and remembers that map.
func (f *follower) continues(o *perdurepb.KeysOpened) bool {
	id := o.GetDurableId()
	if p := f.place; p != nil {
		f.place = nil
		if p.History != historyOf(o.GetLineage(), id) {
			return false
		}
	}
	// A fork or a move changes the id, too. So only a follower that may read all values again at any time compares it.
	if mayReadAgain := f.known != nil || f.snapshots; id == 0 || !mayReadAgain {
		return true
	}
	if f.mapID != 0 && f.mapID != id {
		return false
	}
	f.mapID = id
	return true
}

// historyOf joins the lineage of a store and the id of its map. The result is never that lineage, because the factor is odd.
func historyOf(lineage, mapID uint64) uint64 { return lineage ^ (mapID+1)*0x9e3779b97f4a7c15 }
