package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/message"
)

// Map is a table in a durable of the type map: for each key, it has the newest message. Reads are
// linearizable: they see every change that was confirmed before they began. Many goroutines may use
// a Map at once. It needs no Close. A Tx changes keys together with messages and acknowledgements.
type Map struct {
	c        *Client
	endpoint string
	opened   *perdurepb.KeysOpened
	leader   atomic.Pointer[string] // that answered last
	seen     *mapSeen               // shared with the copies that have fences
	gets     gets
	fences   []Fence // of all writes
}

// mapSeen is what a Map knows of the history of its store.
type mapSeen struct {
	creates bool                                 // the map is created again if its cluster has lost it
	existed atomic.Pointer[perdurepb.KeysOpened] // when the durable was opened last
	watched atomic.Uint64                        // the lineage of the last watch
	down    lastFailure                          // why the last call is still trying
}

// Entry is a key with its value.
type Entry struct {
	Key string
	// Revision is the id of the message that set the value. It is 0 if there is no such key.
	Revision message.ID
	Time     time.Time // when the value was set, by the clock of the cluster
	Value    []byte    // the body of the message

	v       *perdurepb.KeyedValue
	field   string
	lineage uint64
}

// Exists reports whether there is such a key.
func (e Entry) Exists() bool { return e.Revision != 0 }

// Omitted returns about how many bytes the value has if [OmitAbove] has left it out. Otherwise it returns 0.
func (e Entry) Omitted() int { return int(e.v.GetOmittedBytes()) }

// Message returns the whole message. It shares the bytes that were received: you may keep it, but
// must not change it.
func (e Entry) Message() (message.Message, error) {
	if !e.Exists() || e.Omitted() > 0 {
		return message.Message{}, errNoStored
	}
	return messageOf(e.v, e.field)
}

func stampOf(v *perdurepb.KeyedValue) time.Time {
	if v.GetStamp() == 0 {
		return time.Time{}
	}
	return time.Unix(0, v.GetStamp())
}

func (m *Map) entry(key string, v *perdurepb.KeyedValue, lineage uint64) Entry {
	if v.GetId() == 0 {
		return Entry{Key: key, lineage: lineage}
	}
	v.Key = key
	return Entry{Key: key, Revision: message.ID(v.GetId()), Time: stampOf(v), Value: bodyOf(v), v: v, field: m.opened.GetKeyField(), lineage: lineage}
}

// MapOption configures a Map. MustExist is the only one.
type MapOption interface{ applyMap(*mapConfig) }

type mapConfig struct{ mustExist bool }

// Map opens a map: a durable of an endpoint's store, by its name. If the durable does not exist, it
// is created from the endpoint's template for maps, unless the option MustExist is given. A last-value
// durable can be read and written in the same way.
//
// A put reaches only its map. If the store has the key "maps: shared", a put is a publish: all maps of the store get the value,
// and so do its other durables. The template for maps is ftl.map.template.
func (c *Client) Map(ctx context.Context, endpoint, durable string, opts ...MapOption) (*Map, error) {
	var cfg mapConfig
	for _, o := range opts {
		o.applyMap(&cfg)
	}
	for _, name := range []string{endpoint, durable} {
		if err := message.ValidName(name); err != nil {
			return nil, clienterr.Refusal(ErrInvalidName, err, "%v", err)
		}
	}
	m := &Map{c: c, endpoint: endpoint, seen: new(mapSeen)}
	if cfg.mustExist { // a request without a kind creates nothing
		if _, err := m.get(ctx, &perdurepb.GetKeysRequest{Durable: durable}); err != nil {
			return nil, clienterr.During(err, "open map %q of %q", durable, endpoint)
		}
	}
	r, err := m.get(ctx, &perdurepb.GetKeysRequest{Durable: durable, Kind: perdurepb.Kind_KIND_MAP, Name: c.cfg.Name})
	if err != nil {
		return nil, clienterr.During(err, "open map %q of %q", durable, endpoint)
	}
	m.opened = r.GetOpened()
	m.gets.m = m
	m.seen.creates = !cfg.mustExist
	m.seen.existed.Store(m.opened)
	m.seen.watched.Store(m.opened.GetLineage())
	return m, nil
}

// recreates creates the map again if err says that it is missing, and a load or a fork may have lost it.
// It reports whether the map exists now.
func (m *Map) recreates(ctx context.Context, err error) bool {
	if !m.seen.creates || !errors.Is(err, ErrNoSuchDurable) {
		return false
	}
	was := m.seen.existed.Load()
	r, err := m.get(ctx, &perdurepb.GetKeysRequest{
		Durable: was.GetDurable(), Kind: was.GetKind(), Name: m.c.cfg.Name, Lineage: was.GetLineage(), LastId: was.GetLastId(),
	})
	if err == nil {
		m.seen.existed.Store(r.GetOpened())
	}
	return err == nil
}

// transact carries out a transaction on the map.
func (m *Map) transact(ctx context.Context, head *perdurepb.Transaction, batches ...[]byte) (transacted, error) {
	r, err := m.c.transact(ctx, m.endpoint, head, batches...)
	if m.recreates(ctx, err) {
		return m.c.transact(ctx, m.endpoint, head, batches...)
	}
	return r, err
}

// ReadOption configures the reads of a Map. With Stale, any server with a service of the map's cluster can
// answer. FromKey, MaxKeys, MaxValueBytes and Buffered concern only Range.
type ReadOption interface{ applyRead(*readConfig) }

type readConfig struct {
	stale    uint64
	from     string
	limit    int
	bytes    int
	omit     uint64
	buffered bool
	err      error
}

// OmitAbove is for gateways, which take memory before they fetch. It makes Get and GetMany leave out each value that
// may have more than so many bytes: see [Entry.Omitted].
func OmitAbove(bytes int) ReadOption { return omitAbove(max(bytes, 1)) }

type omitAbove uint64

func (n omitAbove) applyRead(c *readConfig) { c.omit = uint64(n) }

func readOptions(opts []ReadOption) (cfg readConfig, err error) {
	for _, o := range opts {
		o.applyRead(&cfg)
	}
	return cfg, cfg.err
}

// call calls the leader, or any server for stale reads, until it answers or an error is permanent.
func (m *Map) call(ctx context.Context, stale bool, f func(context.Context, perdurepb.MessagesClient) error) error {
	s := route.Seeking{Target: m.c.router.LeaderOf(m.endpoint), Resumes: m.opened != nil, Failed: m.seen.down.set}
	s.Member = stale
	if at := m.leader.Load(); at != nil && !stale {
		s.Hint = *at
	}
	return s.Seek(ctx, func(ctx context.Context, address string) error {
		p, err := s.Router.Path(ctx, address)
		if err != nil {
			return err
		}
		trying, cancel := context.WithTimeout(ctx, proposalTimeout)
		defer cancel()
		l := s.NewLink(trying, address)
		l.Path.Store(p)
		l.Suspect()
		defer l.End()
		err = f(l.Ctx, perdurepb.NewMessagesClient(p))
		switch {
		case err == nil:
			m.seen.down.clear()
			if s.Hint != address && !stale {
				m.leader.Store(&address)
			}
			return nil
		case ctx.Err() != nil:
			return clienterr.FromStatus(address, err)
		case trying.Err() != nil:
			p.Silent()
			return route.Silence(address, proposalTimeout)
		}
		return l.Reason(err) // another server may lead
	})
}

// proposalTimeout bounds the wait for one server.
const proposalTimeout = 12 * time.Second

func (m *Map) get(ctx context.Context, r *perdurepb.GetKeysRequest) (out *perdurepb.GetKeysResponse, err error) {
	r.Endpoint = m.endpoint
	ask := func(ctx context.Context, c perdurepb.MessagesClient) error {
		out, err = c.GetKeys(ctx, r)
		return err
	}
	if err = m.call(ctx, r.GetStaleMs() > 0, ask); r.GetKind() == perdurepb.Kind_KIND_UNSPECIFIED && m.recreates(ctx, err) {
		err = m.call(ctx, r.GetStaleMs() > 0, ask)
	}
	return out, err
}

// Get returns the value of a key. If there is no such key, the Revision of the result is 0. Calls of
// many goroutines travel together.
func (m *Map) Get(ctx context.Context, key string, opts ...ReadOption) (Entry, error) {
	var omit omitAbove
	if len(opts) == 1 {
		omit, _ = opts[0].(omitAbove)
	}
	if len(opts) > 0 && omit == 0 {
		all, err := m.GetMany(ctx, []string{key}, opts...)
		if err != nil {
			return Entry{}, err
		}
		return all[0], nil
	}
	e, err := m.gets.get(ctx, key, uint64(omit))
	if err != nil {
		return Entry{}, clienterr.During(err, "get %q from map %s", key, m.opened.GetDurable())
	}
	return e, nil
}

// GetMany returns the values of keys, in their order and as they were at one moment.
func (m *Map) GetMany(ctx context.Context, keys []string, opts ...ReadOption) ([]Entry, error) {
	cfg, err := readOptions(opts)
	if err = errors.Join(err, checkKeys(keys...)); err != nil {
		return nil, err
	}
	ask := &perdurepb.GetKeysRequest{Durable: m.opened.GetDurable(), Keys: keys, StaleMs: cfg.stale}
	if cfg.omit != 0 {
		ask.MaxBytes = slices.Repeat([]uint64{cfg.omit}, len(keys))
	}
	r, err := m.get(ctx, ask)
	if err != nil {
		return nil, clienterr.During(err, "get %d keys from map %s", len(keys), m.opened.GetDurable())
	}
	out := make([]Entry, len(keys))
	for i, v := range r.GetValues() {
		out[i] = m.entry(keys[i], v, r.GetLineage())
	}
	return out, nil
}

// Len returns how many keys there are.
func (m *Map) Len(ctx context.Context, opts ...ReadOption) (int, error) {
	cfg, err := readOptions(opts)
	if err != nil {
		return 0, err
	}
	r, err := m.get(ctx, &perdurepb.GetKeysRequest{Durable: m.opened.GetDurable(), StaleMs: cfg.stale})
	if err != nil {
		return 0, clienterr.During(err, "count the keys of map %s", m.opened.GetDurable())
	}
	return int(r.GetCount()), nil
}

// WatchOption configures Watch.
type WatchOption interface{ applyWatch(*watchConfig) }

type watchConfig struct {
	*perdurepb.WatchKeysRequest
	snapshots bool
	mapID     uint64
	place     *forgateway.Place // nil unless the watch continues a snapshot
}

type watchOption func(*watchConfig)

func (f watchOption) applyWatch(c *watchConfig) { f(c) }

// WithNewSnapshots makes Watch send all present values again whenever it cannot continue. NewSnapshot is true for the
// first of them. The client then keeps no list of the keys, and never fails with ErrCompacted or ErrEpochChanged.
func WithNewSnapshots() WatchOption {
	return watchOption(func(c *watchConfig) { c.snapshots = true })
}

// WithMapID is for gateways; applications can ignore it.
//
// It names the map to which the position of AfterVersion belongs: the MapID of the same delivery. If the map
// was deleted and created again since, all present values come first. It needs WithNewSnapshots.
func WithMapID(id uint64) WatchOption {
	return watchOption(func(c *watchConfig) { c.mapID = id })
}

// WithPrefix watches only the keys that begin with a prefix.
func WithPrefix(prefix string) WatchOption {
	return watchOption(func(w *watchConfig) { w.Prefix = prefix })
}

// AfterRevision watches only the changes after a revision: the ID of the last delivery that was
// processed. If the cluster does not know all deletions since then any more, or the map was deleted and
// created again in its store, the error is ErrCompacted. Watch without the option then.
//
// The revision may be from another history: the cluster was formed again since, or the store was
// restored from a backup that ends before the revision. Then all present values come first, and
// NewSnapshot is true for the first delivery. AfterVersion spares you needless snapshots after a restore.
func AfterRevision(r message.ID) WatchOption {
	return watchOption(func(w *watchConfig) {
		w.AfterId, w.Start = uint64(r), perdurepb.WatchKeysRequest_START_REVISION
	})
}

// Watch yields the present values, then a delivery for which EndOfSnapshot is true, and then the
// changes until ctx ends. It continues after a change of leader, and leaves out updates that newer
// ones replace. See LastValue for an example.
func (m *Map) Watch(ctx context.Context, opts ...WatchOption) iter.Seq2[Delivery, error] {
	return func(yield func(Delivery, error) bool) {
		ctx, cancel := route.Until(ctx, m.c.ctx)
		defer cancel()
		r := &perdurepb.WatchKeysRequest{Durable: m.opened.GetDurable()}
		cfg := watchConfig{WatchKeysRequest: r}
		for _, o := range opts {
			o.applyWatch(&cfg)
		}
		f := follow(ctx, m.c.router.LeaderOf(m.endpoint), r)
		if f.snapshots = cfg.snapshots; f.snapshots {
			f.known, f.mapID, f.place = nil, cfg.mapID, cfg.place
		}
		f.complete = r.AfterId != 0 && cfg.place == nil
		if f.complete && r.Start == perdurepb.WatchKeysRequest_START_REVISION {
			r.Lineage = m.seen.watched.Load()
		}
		f.recreates = m.recreates
		f.take = func(events []keyEvent) error {
			m.seen.watched.Store(f.opened.GetLineage())
			c := keyChunk(f.opened, events)
			for d, ok := c.pop(); ok; d, ok = c.pop() {
				if !yield(d, nil) {
					return errEnough
				}
			}
			return nil
		}
		if err := f.stream.Read(); !errors.Is(err, errEnough) {
			yield(Delivery{}, clienterr.During(err, "watch map %s", m.opened.GetDurable()))
		}
	}
}

var errEnough = errors.New("the application wants no more")

// PutOption configures Put and PutMany.
type PutOption interface{ applyPut(*message.Message) }

type putOption func(*message.Message)

func (f putOption) applyPut(m *message.Message) { f(m) }

// WithTTL deletes the entry after a time, unless it is set again before.
func WithTTL(ttl time.Duration) PutOption {
	return putOption(func(m *message.Message) { m.TTL = ttl })
}

// Put sets the value of a key, and returns its revision.
func (m *Map) Put(ctx context.Context, key string, value []byte, opts ...PutOption) (message.ID, error) {
	return m.put(ctx, nil, m.message(key, value, opts))
}

// PutIf sets the value of a key if its revision is the given one; 0 means that there is no such key.
// Otherwise the error is ErrConflict. Prefer PutIfVersion: a store that is created again begins its revisions anew.
func (m *Map) PutIf(ctx context.Context, key string, value []byte, revision message.ID, opts ...PutOption) (message.ID, error) {
	return m.put(ctx, m.condition(key, revision), m.message(key, value, opts))
}

// PutMany sets all values, or none. No reader sees only some of them.
func (m *Map) PutMany(ctx context.Context, values map[string][]byte, opts ...PutOption) error {
	messages := make([]*message.Message, 0, len(values))
	for key, value := range values {
		messages = append(messages, m.message(key, value, opts))
	}
	slices.SortFunc(messages, func(a, b *message.Message) int { return cmp.Or(strings.Compare(a.Key, b.Key)) })
	_, err := m.put(ctx, nil, messages...)
	return err
}

// PutMessages sets whole messages as values, all or none. The key is that of the message, or the
// field that the definition of the durable names.
func (m *Map) PutMessages(ctx context.Context, messages ...*message.Message) error {
	_, err := m.put(ctx, nil, messages...)
	return err
}

// KeysOf returns the keys under which PutMessages would set the messages. The key of a message without one is empty.
func (m *Map) KeysOf(messages ...*message.Message) ([]string, error) {
	if len(messages) == 0 {
		return nil, nil
	}
	encoded, err := m.encode(messages)
	if err != nil {
		return nil, err
	}
	batch, err := message.OpenBatch(encoded)
	if err != nil {
		return nil, err
	}
	keys, finder := make([]string, len(messages)), batch.Keys(m.opened.GetKeyField())
	for i := range keys {
		keys[i] = string(finder.Key(i, nil))
	}
	return keys, nil
}

// encode returns the batch of a put.
func (m *Map) encode(messages []*message.Message) ([]byte, error) {
	var b message.Builder
	b.SetMaxMessageSize(message.HardMaxMessageSize)
	for _, one := range messages {
		if err := b.Add(one); err != nil {
			return nil, clienterr.During(clienterr.Refusal(ErrInvalidArgument, err, "%v", err), "put into map %s", m.opened.GetDurable())
		}
	}
	return b.AppendTo(nil, message.Options{}), nil
}

func (m *Map) message(key string, value []byte, opts []PutOption) *message.Message {
	out := &message.Message{Key: key, Body: value}
	if field := m.opened.GetKeyField(); field != "" {
		out.Key = ""
		out.SetString(field, key)
	}
	for _, o := range opts {
		o.applyPut(out)
	}
	return out
}

func (m *Map) put(ctx context.Context, conditions []*perdurepb.Transaction_Condition, messages ...*message.Message) (message.ID, error) {
	if len(messages) == 0 {
		return 0, nil
	}
	batch, err := m.encode(messages)
	if err != nil {
		return 0, err
	}
	post := &perdurepb.Transaction_Post{Endpoint: m.endpoint, Durable: m.opened.GetDurable()}
	r, err := m.transact(ctx, &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{post}, Conditions: conditions, Fences: fencesProto(m.fences...)}, batch)
	if err != nil {
		return 0, clienterr.During(err, "put into map %s", m.opened.GetDurable())
	}
	return r.posts[0], nil
}

// Delete deletes keys, all at once. Keys that do not exist are no error.
func (m *Map) Delete(ctx context.Context, keys ...string) error {
	return m.remove(ctx, nil, keys...)
}

// DeleteIf deletes a key if its revision is the given one. Otherwise the error is ErrConflict.
func (m *Map) DeleteIf(ctx context.Context, key string, revision message.ID) error {
	return m.remove(ctx, m.condition(key, revision), key)
}

func (m *Map) remove(ctx context.Context, conditions []*perdurepb.Transaction_Condition, keys ...string) error {
	if err := checkKeys(keys...); err != nil || len(keys) == 0 {
		return err
	}
	if _, err := m.transact(ctx, &perdurepb.Transaction{Deletes: m.keys(keys), Conditions: conditions, Fences: fencesProto(m.fences...)}); err != nil {
		return clienterr.During(err, "delete from map %s", m.opened.GetDurable())
	}
	return nil
}

// keys names keys to delete.
func (m *Map) keys(keys []string) []*perdurepb.Transaction_Keys {
	return []*perdurepb.Transaction_Keys{{Endpoint: m.endpoint, Durable: m.opened.GetDurable(), Keys: keys}}
}

// checkKeys refuses keys that cannot be sent.
func checkKeys(keys ...string) error {
	for _, key := range keys {
		if !utf8.ValidString(key) {
			return clienterr.Refusal(ErrInvalidArgument, nil, "key %q is not UTF-8", key)
		}
	}
	return nil
}

// condition says which revision a key must have.
func (m *Map) condition(key string, revision message.ID) []*perdurepb.Transaction_Condition {
	return []*perdurepb.Transaction_Condition{{Endpoint: m.endpoint, Durable: m.opened.GetDurable(), Key: key, LastId: uint64(revision)}}
}
