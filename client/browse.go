package client

import (
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/message"
)

// BrowseOption configures Browse.
type BrowseOption interface{ applyBrowse(*browseConfig) }

type browseConfig struct {
	request *perdurepb.BrowseRequest
	newest  bool       // first
	last    message.ID // with newest: the highest id; 0 is no limit
	dropped func(first message.ID)
	errs    []error
}

type browseOption func(*browseConfig)

func (f browseOption) applyBrowse(c *browseConfig) { f(c) }

// Matching selects messages with a matcher, a JSON object such as `{"origin":"LAS"}`. The servers
// send only these.
func Matching(matcher string) BrowseOption {
	return browseOption(func(c *browseConfig) {
		if _, err := message.ParseMatcher(matcher); err != nil {
			c.errs = append(c.errs, clienterr.Refusal(ErrInvalidMatcher, err, "%v", err))
		}
		c.request.Matcher = matcher
	})
}

// OfDurable reads only the messages that a durable has not acknowledged. Without it, Browse reads
// all that the store has.
func OfDurable(name string) BrowseOption {
	return browseOption(func(c *browseConfig) { c.request.Durable = name })
}

// Free leaves out the messages that subscribers hold at the moment. It needs OfDurable, and the leader of
// the cluster. A new leader learns what a subscriber holds when that subscriber returns.
func Free() BrowseOption {
	return browseOption(func(c *browseConfig) { c.request.Free = true })
}

// Limit ends the iteration after some messages. 0 means no limit.
func Limit(messages int) BrowseOption {
	return browseOption(func(c *browseConfig) {
		if messages < 0 {
			c.errs = append(c.errs, clienterr.Refusal(ErrInvalidArgument, nil, "a limit of %d messages: it cannot be negative", messages))
			return
		}
		c.request.Limit = uint64(messages)
	})
}

// OnDropped calls tell before the first message if the store's retention has dropped the start that [FromID] or [FromTime] names.
// first is the oldest message that it retains. Of those before, Browse reads only what a durable still wants.
func OnDropped(tell func(first message.ID)) BrowseOption {
	return browseOption(func(c *browseConfig) { c.dropped = tell })
}

// Stale allows that messages are missing which were confirmed within the given time before the
// call. A server then often answers without asking the leader, and also while the cluster has no leader.
// Without it, or with 0, Browse reads everything that was confirmed before the call.
func Stale(most time.Duration) StaleOption { return StaleOption{most} }

// StaleOption is an option of Browse, and of the reads of a Map.
type StaleOption struct{ most time.Duration }

// millis returns the staleness for a request.
func (o StaleOption) millis() (uint64, error) {
	switch {
	case o.most < 0:
		return 0, clienterr.Refusal(ErrInvalidArgument, nil, "a staleness of %v: it cannot be negative", o.most)
	case o.most == 0:
		return 0, nil
	}
	return max(1, uint64(o.most.Milliseconds())), nil
}

func (o StaleOption) applyBrowse(c *browseConfig) {
	stale, err := o.millis()
	if c.request.StaleMs = stale; err != nil {
		c.errs = append(c.errs, err)
	}
}

func (o StaleOption) applyRead(c *readConfig) { c.stale, c.err = o.millis() }

// Stored is a message that Browse has read. It is a small value.
type Stored struct {
	f   *browseFrame
	id  message.ID
	pos int
}

// ID returns the message's id in its store.
func (m Stored) ID() message.ID { return m.id }

// Version returns the ID with the lineage of its store; see [Selection].
func (m Stored) Version() Version {
	if m.f == nil {
		return Version{}
	}
	return Version{m.f.opened.GetLineage(), m.id}
}

// Stamp returns when the message was stored, by the clock of the cluster.
func (m Stored) Stamp() time.Time {
	if m.f == nil {
		return time.Time{}
	}
	return time.Unix(0, m.f.delivery.Stamp)
}

// Postponed returns by how much the message's running delay ends after its DeliverAt. That is usually 0, but delays stand still
// during an outage or a suspension. It is negative if the clocks were set back.
func (m Stored) Postponed() time.Duration {
	if m.f == nil {
		return 0
	}
	at, found := slices.BinarySearch(m.f.moved, uint64(m.id))
	if found || at%2 == 1 {
		return m.f.movedBy
	}
	return 0
}

// Store returns the name of the message's store.
func (m Stored) Store() string {
	if m.f == nil {
		return ""
	}
	return m.f.opened.GetStore()
}

// DeliveryCount returns how many times the durable that OfDurable names has delivered the message,
// or may have. Without OfDurable it returns 0.
func (m Stored) DeliveryCount() int {
	if m.f == nil {
		return 0
	}
	failed, possible := countsOf(m.f.delivery.Counted, m.f.delivery.Ended, m.f.delivery.Possible, m.pos)
	return failed + possible
}

// FailedDeliveries returns how many of these deliveries ended without an acknowledgement.
func (m Stored) FailedDeliveries() int {
	if m.f == nil {
		return 0
	}
	failed, _ := countsOf(m.f.delivery.Counted, m.f.delivery.Ended, m.f.delivery.Possible, m.pos)
	return failed
}

// Message decodes the message. The result shares the bytes that were received: you may keep it, but
// must not change it.
func (m Stored) Message() (message.Message, error) {
	if m.f == nil {
		return message.Message{}, errNoStored
	}
	return m.f.batch.Message(m.pos)
}

// Body returns the body without decoding the rest of the message. It shares the bytes that were
// received. It is nil if the batch cannot be decompressed; then Message returns the error.
func (m Stored) Body() []byte {
	if m.f == nil {
		return nil
	}
	body, err := m.f.batch.Body(m.pos)
	if err != nil {
		return nil
	}
	return body
}

// errNoStored is the error of the zero Stored.
var errNoStored = clienterr.Refusal(ErrInvalidArgument, nil, "this is the zero Stored, not a message")

// Browse reads the messages in an endpoint's store, in the order of their ids, and changes nothing:
// subscribers still receive them. It reads those that some durable has not acknowledged or that the
// store retains, and ends after the last one that was stored when it began. Messages that are
// acknowledged meanwhile may be left out. To read the values of an independent map, name it with [OfDurable].
//
// Any server with a service of the store's cluster can answer. If it fails, Browse continues at
// another one, without gaps or repetitions. Temporary failures are retried as long as the option
// WithRetry of Connect says. An error ends the iteration:
//
//	for m, err := range c.Browse(ctx, "orders", client.OfDurable("billing"), client.Limit(10)) {
//		if err != nil {
//			return err
//		}
//		fmt.Println(m.ID(), string(m.Body()))
//	}
//
// If a saved state is loaded into the cluster meanwhile, the error is ErrEpochChanged. A reader may
// be as slow as it likes: the server keeps little for it.
func (c *Client) Browse(ctx context.Context, endpoint string, opts ...BrowseOption) iter.Seq2[Stored, error] {
	return func(yield func(Stored, error) bool) {
		cfg := browseConfig{request: new(perdurepb.BrowseRequest)}
		for _, o := range opts {
			o.applyBrowse(&cfg)
		}
		if err := errors.Join(cfg.errs...); err != nil {
			yield(Stored{}, clienterr.During(err, "browse %s", endpoint))
			return
		}
		ctx, cancel := route.Until(ctx, c.ctx)
		defer cancel()
		var err error
		if cfg.newest {
			err = c.browseBackwards(ctx, endpoint, &cfg, yield)
		} else {
			_, err = (&browser{request: cfg.request, yield: yield, dropped: cfg.dropped}).read(ctx, c, endpoint)
		}
		if err != nil {
			yield(Stored{}, clienterr.During(err, "browse %s", endpoint))
		}
	}
}

// browser is an iteration over messages. Its request always asks for the messages that the
// application has not got yet.
type browser struct {
	request *perdurepb.BrowseRequest
	yield   func(Stored, error) bool
	dropped func(first message.ID) // may be nil
}

// browseLink is the stream of one server.
type browseLink struct {
	*route.Link
	stream grpc.ServerStreamingClient[perdurepb.BrowseResponse]
	opened *perdurepb.BrowseOpened
}

// browseFrame is a frame with messages.
type browseFrame struct {
	opened   *perdurepb.BrowseOpened
	delivery *perdurepb.Delivery
	batch    message.Batch
	ids      idRanges
	bytes    int      // of batch
	moved    []uint64 // first and last ids
	movedBy  time.Duration

	endpoint, durable string // of the request
}

// browse yields the messages of a request, which it completes and changes. At the end, and after yield has
// returned false, it returns the last server's description of the store.
func (c *Client) browse(ctx context.Context, endpoint string, r *perdurepb.BrowseRequest, yield func(Stored, error) bool) (*perdurepb.BrowseOpened, error) {
	return (&browser{request: r, yield: yield}).read(ctx, c, endpoint)
}

// read is the work of [Client.browse].
func (b *browser) read(ctx context.Context, c *Client, endpoint string) (*perdurepb.BrowseOpened, error) {
	r := b.request
	r.Endpoint, r.Name, r.Process = endpoint, c.cfg.Name, c.process
	stream := route.Resumable[*browseLink]{
		Target: c.router.LeaderOf(endpoint), Life: ctx, Open: b.openLink, Serve: b.serve,
		Resuming: func(err error) {
			c.cfg.Log.Info("browsing continues at another server", "endpoint", endpoint, "err", err)
		},
	}
	stream.Member = !r.Free
	if err := stream.Read(); err != nil {
		return nil, err
	}
	return stream.Current.opened, nil
}

// openLink opens a stream at one server.
func (b *browser) openLink(ctx context.Context, to *route.Link) (*browseLink, error) {
	l := &browseLink{Link: to}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		if l.stream, err = messages.Browse(l.Ctx, b.request); err != nil {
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
	b.request.UntilId, b.request.Lineage = l.opened.GetLastId(), l.opened.GetLineage()
	l.Watch(l.opened.GetHeartbeatMs(), l.opened.GetTimeoutMs())
	l.Pause()
	return l, nil
}

// serve yields the messages of one link. It returns nil at the end of the iteration.
func (b *browser) serve(l *browseLink) error {
	defer l.End()
	if first := l.opened.GetRetainedFrom(); first != 0 && b.dropped != nil {
		b.dropped(message.ID(first))
	}
	b.dropped = nil // a later link has another start
	for {
		response, err := route.AwaitFrame(l.Link, l.stream)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return l.Reason(err)
		}
		if response.GetDelivery() == nil {
			b.request.FromId = max(b.request.FromId, response.GetNextId())
			continue
		}
		f, err := newBrowseFrame(l.opened, response)
		if err != nil {
			return clienterr.Temporary(ErrCorrupt, err, "server %s sent damaged messages: %v", l.Address, err)
		}
		f.endpoint, f.durable = b.request.Endpoint, b.request.Durable
		if !f.all(b.yield) {
			return nil
		}
		b.request.FromId = uint64(f.ids[len(f.ids)-1].last) + 1
		if n := uint64(f.batch.Count()); b.request.Limit > n {
			b.request.Limit -= n
		} else if b.request.Limit > 0 {
			return nil
		}
	}
}

// newBrowseFrame checks a frame of messages.
func newBrowseFrame(opened *perdurepb.BrowseOpened, r *perdurepb.BrowseResponse) (*browseFrame, error) {
	batch, err := message.ParseBatch(r.GetBatch())
	if err != nil {
		return nil, err
	}
	ids, err := appendRanges(nil, r.GetDelivery().GetIds(), batch.Count())
	return &browseFrame{
		opened: opened, delivery: r.GetDelivery(), batch: batch, ids: ids, bytes: len(r.GetBatch()),
		moved: r.GetMoved(), movedBy: time.Duration(r.GetMovedBy()),
	}, err
}

// all yields the messages of a frame, and reports whether yield wants more.
func (f *browseFrame) all(yield func(Stored, error) bool) bool {
	pos := 0
	for _, r := range f.ids {
		for id := r.first; id <= r.last; id++ {
			if !yield(Stored{f: f, id: id, pos: pos}, nil) {
				return false
			}
			pos++
		}
	}
	return true
}
