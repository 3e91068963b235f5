package messaging

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

const (

	// maxKeysAnswer bounds the bytes of one answer. It is below what clients accept.
	maxKeysAnswer = 24 << 20
	// changedMost is how often keys are looked up again that change before they are read.
	changedMost = 50
	// aloneCost is what reading one message alone costs, in bytes of a batch.
	aloneCost = store.PickCost
	// keptBatchMost bounds the batch that a reader keeps for its next frame. A batch of many small values is not larger.
	keptBatchMost = 2 << 20
)

// keysKnown is a moment in the history of a store. Its lineage is 0 for a new client.
type keysKnown struct {
	lineage uint64
	last    message.ID
	renews  bool // the client also wants a durable again that has expired
}

// openKeyed finds a last-value or map durable. Without one it creates it, unless kind is unspecified.
// known is what the client knew of the store when it was connected before.
func (msg *Messaging) openKeyed(ctx context.Context, t *route.Target, name string, kind perdurepb.Kind, client string, known keysKnown) (*perdurepb.KeysOpened, error) {
	p := subscribeStream{messaging: msg, target: t}
	ask := &perdurepb.SubscribeOpen{Endpoint: t.Endpoint.Name, Durable: name, Name: client}
	name, mayCreate, err := durableName(t.Endpoint, ask)
	if err != nil {
		return nil, err
	}
	var d store.Durable
	o := &perdurepb.KeysOpened{Server: msg.Process.Name, Store: t.Store.Name, Durable: name}
	unbroken := false // the store has lost nothing since the client knew it
	look := func(svc *service.Core) {
		var found bool
		o.Lineage = t.StoreLineage(svc)
		if st, ok := svc.Store(t.Store.ID); ok {
			o.LastId, unbroken = uint64(st.LastID()), known.lineage == o.Lineage && !st.ForkedSince(known.last)
		}
		if d, found = svc.DurableByName(t.Store.ID, name); found {
			o.Kind, o.KeyField = perdurepb.Kind(d.Kind()), d.KeyField()
			o.Independent = d.Independent()
		}
	}
	if err := t.Do(ctx, look); err != nil {
		return nil, err
	}
	if o.Kind == perdurepb.Kind_KIND_UNSPECIFIED {
		if template, _ := t.Endpoint.Template(translate.RealmKind(durable.Kind(kind))); unbroken && (template.DurableTTL == 0 || !known.renews) {
			return nil, keyedDeleted(name)
		}
		ask.Kind, ask.MustExist = kind, kind == perdurepb.Kind_KIND_UNSPECIFIED
		if _, o.Created, err = p.durable(ctx, ask, name, mayCreate); err != nil {
			return nil, err
		}
		if err := t.Do(ctx, look); err != nil {
			return nil, err
		}
	}
	if !durable.Kind(o.Kind).Keyed() {
		return nil, notKeyed(name, durable.Kind(o.Kind))
	}
	return o, nil
}

func keyedDeleted(name string) error {
	return fault.Newf(perdurepb.Reason_REASON_DURABLE_DELETED, "durable %s was deleted with its messages; subscribe again to create a new one", name)
}

func notKeyed(name string, kind durable.Kind) error {
	return fault.Newf(perdurepb.Reason_REASON_KIND_MISMATCH, "durable %s is %v: only last-value and map durables have keys; use another name", name, kind)
}

// keyedDurable returns a durable that has keys. It runs in a turn of the group.
func keyedDurable(t *route.Target, svc *service.Core, name string) (store.Durable, error) {
	if name == "" {
		name = t.Endpoint.DefaultDurable
	}
	d, ok := svc.DurableByName(t.Store.ID, name)
	switch {
	case !ok:
		return d, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_DURABLE, "store %s has no durable %s", t.Store.Name, name)
	case !d.Kind().Keyed():
		return d, notKeyed(name, d.Kind())
	}
	svc.Use(d.ID())
	return d, nil
}

// GetKeys implements perdurepb.MessagesServer.
func (msg *Messaging) GetKeys(ctx context.Context, m *perdurepb.GetKeysRequest) (*perdurepb.GetKeysResponse, error) {
	if len(m.GetKeys()) > streaming.MaxKeysAsked {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "%d keys: at most %d can be read at once", len(m.GetKeys()), streaming.MaxKeysAsked)
	}
	t, err := msg.Finder.FreshTarget(ctx, m.GetEndpoint(), m.GetStaleMs())
	if err != nil {
		return nil, msg.keysFault(err, t)
	}
	r := &perdurepb.GetKeysResponse{}
	if m.GetKind() != perdurepb.Kind_KIND_UNSPECIFIED {
		if r.Opened, err = msg.openKeyed(ctx, t, m.GetDurable(), m.GetKind(), m.GetName(), keysKnown{lineage: m.GetLineage(), last: message.ID(m.GetLastId())}); err != nil {
			return nil, msg.keysFault(err, t)
		}
	}
	if err = msg.getKeys(ctx, t, m, r); err != nil {
		return nil, msg.keysFault(err, t)
	}
	return r, nil
}

// keysFault returns what a call that failed answers.
func (msg *Messaging) keysFault(err error, t *route.Target) error {
	if t == nil {
		return fault.Of(err)
	}
	return t.StreamFault(err)
}

// getKeys puts the values into r, all as they were at one moment.
func (msg *Messaging) getKeys(ctx context.Context, t *route.Target, m *perdurepb.GetKeysRequest, r *perdurepb.GetKeysResponse) error {
	read := msg.keyReader(ctx, t, m.GetDurable())
	found := make([]store.Value, len(m.GetKeys()))
	for range changedMost {
		var none error
		err := t.Do(ctx, func(svc *service.Core) {
			var d store.Durable
			if d, none = keyedDurable(t, svc, m.GetDurable()); none != nil {
				return
			}
			r.Count, r.Lineage = d.Pending().Len(), t.StoreLineage(svc)
			for i, key := range m.GetKeys() {
				found[i], _ = d.Value([]byte(key))
			}
		})
		if err = errors.Join(err, none); err != nil {
			return err
		}
		err = msg.Guard.Answer(ctx, t.Store.Name, func(room meter.Grant) error {
			return read.within(room, func() (err error) {
				r.Values, err = read.all(found, m.GetMaxBytes())
				return err
			})
		})
		if !errors.Is(err, cluster.ErrCollected) {
			return err
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the keys change faster than the server can read them; try again")
}

// keyReader reads the messages of keys from the log. The first reader of a batch reads its whole
// entry, and leaves checksums and an outline in the cache. With these, later readers read only the
// message that they want. A keyReader belongs to one goroutine.
type keyReader struct {
	log    *raftlog.Log
	values *valueCache
	// alive returns which of the messages of a batch are the newest of their keys. It returns none
	// if the durable has more than most keys.
	alive func(b *store.Batch, most uint64) []store.Range

	room   meter.Grant         // see within
	entry  raftlog.EntryReader // of the entry that was read last
	last   valueAt             // the batch that was read last
	streak int                 // how many of its messages were wanted in a row
	batch  message.Batch       // the present messages: all of that batch, or one
	first  message.ID          // of the present messages
	whole  message.Message
	single message.Builder
	picked int // how often read has opened a batch of several messages
}

func (msg *Messaging) keyReader(ctx context.Context, t *route.Target, name string) keyReader {
	alive := func(b *store.Batch, most uint64) (runs []store.Range) {
		_ = t.Do(ctx, func(svc *service.Core) { // without an answer, the values are read one by one
			if d, err := keyedDurable(t, svc, name); err == nil && d.Pending().Len() <= most {
				d.Pending().Runs(b.First, b.Last(), func(id message.ID, n uint64) bool {
					runs = append(runs, store.Range{First: id, Last: id + message.ID(n) - 1})
					return true
				})
			}
		})
		return runs
	}
	return keyReader{log: t.Service.Log, values: &msg.values, alive: alive}
}

// within calls read with a reservation. Nothing counts what the reader keeps afterwards, so it then forgets a batch that is very large.
func (k *keyReader) within(room meter.Grant, read func() error) error {
	k.room = room
	err := read()
	k.room = meter.Grant{}
	if meter.Large(room.Bytes()) && (k.batch.Count() <= 1 || room.Bytes() > keptBatchMost) {
		*k = keyReader{log: k.log, values: k.values, alive: k.alive, picked: k.picked}
	}
	return err
}

// all reads the messages of keys for one answer. Those without a message get an empty value. most has the limits of the request.
func (k *keyReader) all(found []store.Value, most []uint64) ([]*perdurepb.KeyedValue, error) {
	values := make([]perdurepb.KeyedValue, len(found))
	out := make([]*perdurepb.KeyedValue, len(found))
	limit := func(i int) uint64 {
		if i < len(most) && most[i] != 0 {
			return most[i]
		}
		return math.MaxUint64
	}
	size, expected := 0, 0
	for i := range found {
		if n := likelySize(&found[i]); n <= limit(i) {
			expected += int(n)
		}
	}
	if err := k.room.Check(min(expected, maxKeysAnswer)); err != nil {
		return nil, err
	}
	for i := range found {
		out[i] = &values[i]
		if found[i].ID == 0 {
			continue
		}
		if err := k.readWithin(&found[i], out[i], limit(i)); err != nil {
			return nil, err
		}
		if size += len(out[i].Body) + len(out[i].Message); size > maxKeysAnswer && len(found) > 1 {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the values of these %d keys have more than %d bytes; read fewer keys at once", len(found), maxKeysAnswer)
		}
		if err := k.room.Check(size); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// likelySize returns the average stored size of the messages in the batch of a key.
func likelySize(v *store.Value) uint64 { return uint64(v.Batch.Bytes / max(1, v.Batch.Count)) }

// readWithin is read for a message of at most so many bytes. It does not load one that is probably larger.
func (k *keyReader) readWithin(v *store.Value, out *perdurepb.KeyedValue, most uint64) error {
	size := likelySize(v)
	if size <= most {
		if err := k.read(v, out); err != nil {
			return err
		}
		size = uint64(len(out.Body) + len(out.Message))
	}
	if size > most {
		*out = perdurepb.KeyedValue{Id: uint64(v.ID), Stamp: v.Batch.Stamp, Updates: v.Updates, OmittedBytes: size}
	}
	return nil
}

// has reports whether the message of a key is among the present ones. The place counts too, because a batch
// that has moved lacks the messages that were dead by then.
func (k *keyReader) has(v *store.Value) bool {
	return k.last == placeOf(k.log, v).ofBatch() && v.ID >= k.first && v.ID-k.first < message.ID(k.batch.Count())
}

// open makes the message of a key present. It reads the message alone if it can. When the caller
// has wanted so many messages of a batch that the whole would have been cheaper, it reads the whole.
func (k *keyReader) open(v *store.Value) error {
	if k.has(v) {
		return nil
	}
	at := k.seek(v)
	k.streak++
	outline, ok := k.values.outlines.get(at)
	if !ok || k.streak*aloneCost >= int(v.Batch.Bytes) {
		return k.openBatch(v)
	}
	directory, _ := k.values.directories.get(at)
	one, err := outline.Value(int(v.ID-v.Batch.First), func(from, to int) ([]byte, error) {
		if to <= len(directory) {
			return directory[from:to], nil
		}
		return k.bytes(v, from, to)
	})
	if errors.Is(err, message.ErrCorrupt) || errors.Is(err, message.ErrRange) {
		return damagedKey(v, err)
	}
	k.batch, k.first = one, v.ID
	return err
}

// seek turns to the batch of a key, and returns its place.
func (k *keyReader) seek(v *store.Value) valueAt {
	at := placeOf(k.log, v).ofBatch()
	if k.entry.Index() != at.entry {
		sums, _ := k.values.sums.get(at.ofEntry())
		k.entry = k.log.EntryReader(at.entry, sums)
	}
	if k.last != at {
		k.last, k.streak, k.batch = at, 0, message.Batch{}
	}
	return at
}

// prefersWhole reports whether the whole batch of a key is the cheaper way to n of its messages.
func (k *keyReader) prefersWhole(v *store.Value, n int) bool {
	if n*aloneCost >= int(v.Batch.Bytes) {
		return true
	}
	_, outlined := k.values.outlines.get(placeOf(k.log, v).ofBatch())
	return !outlined
}

// openWhole makes all messages of the batch of a key present.
func (k *keyReader) openWhole(v *store.Value) error {
	if k.seek(v); k.batch.Count() == int(v.Batch.Count) {
		return nil
	}
	return k.openBatch(v)
}

// openBatch reads the whole batch of a key, after seek.
func (k *keyReader) openBatch(v *store.Value) error {
	data, err := k.bytes(v, 0, int(v.Batch.Bytes))
	if err == nil {
		err = k.room.Check(rawSize(data))
	}
	if err != nil {
		return err
	}
	batch, err := message.OpenBatch(data)
	if err != nil {
		return damagedKey(v, err)
	}
	if batch.Count() != int(v.Batch.Count) {
		return damagedKey(v, fmt.Errorf("it has %d messages, not %d", batch.Count(), v.Batch.Count))
	}
	k.batch, k.first = batch, v.Batch.First
	if costly(batch) {
		if outline := batch.Outline(); outline != nil {
			k.values.outlines.put(k.last, outline, outline.NameBytes(), outlinesMost)
			directory := bytes.Clone(data[:outline.DirectoryEnd()])
			k.values.directories.put(k.last, directory, cap(directory), directoriesMost)
		}
	}
	return nil
}

// costly reports whether reading all of a batch costs more than reading one message alone.
func costly(b message.Batch) bool {
	h := b.Header()
	return b.Count() > 1 && h.HeadRawLen+h.BodyRawLen > aloneCost
}

// bytes returns the bytes [from, to) of the batch of a key, verified.
func (k *keyReader) bytes(v *store.Value, from, to int) ([]byte, error) {
	if err := k.room.Check(to - from); err != nil {
		return nil, err
	}
	data, err := k.entry.Read(int(v.Batch.Offset)+from, int(v.Batch.Offset)+to)
	if errors.Is(err, raftlog.ErrOutside) {
		return nil, damagedKey(v, err)
	}
	if sums := k.entry.NewSums(); sums != nil {
		k.values.sums.put(k.last.ofEntry(), sums, sums.Bytes(), sumsMost)
	}
	return data, err
}

// matches reports whether the message of a key matches. The message must be present.
func (k *keyReader) matches(m *message.Matcher, v *store.Value) bool {
	return m.Match(k.batch, int(v.ID-k.first))
}

// read reads the message of a key. The error is cluster.ErrCollected if the key has changed since, or
// if its message has moved.
func (k *keyReader) read(v *store.Value, out *perdurepb.KeyedValue) error {
	describeValue(v, out)
	at := placeOf(k.log, v)
	if k.values.get(at, out) {
		return k.room.Check(len(out.Body) + len(out.Message))
	}
	known := k.has(v)
	if !known && v.Batch.Count > 1 {
		k.picked++
	}
	_, outlined := k.values.outlines.get(at.ofBatch())
	if err := k.open(v); err != nil {
		return err
	}
	if !known && !outlined && costly(k.batch) {
		k.keepAll(v)
	}
	if err := k.take(v, out); err != nil {
		return err
	}
	if err := k.room.Check(len(out.Body) + len(out.Message)); err != nil { // its batch may have been present
		return err
	}
	if alone := outlined && k.batch.Count() == 1; len(out.Body) <= valueMost && (!alone || k.values.admits()) {
		k.values.put(at, out)
	} else {
		out.Body = bytes.Clone(out.Body) // else the answer may keep a whole entry for each value
	}
	return nil
}

// describeValue fills in what the state machine knows of a value.
func describeValue(v *store.Value, out *perdurepb.KeyedValue) {
	out.Id, out.Stamp, out.Updates = uint64(v.ID), v.Batch.Stamp, v.Updates
}

// keepAll puts the values of the present batch into the cache. That batch had no outline: it was
// read for the first time, or it is compressed. keepAll does nothing if the durable seems too large
// for the cache, because the values would only displace each other.
func (k *keyReader) keepAll(v *store.Value) {
	h := k.batch.Header()
	each := itemBytes + (h.HeadRawLen+h.BodyRawLen)/h.Count
	for _, r := range k.alive(&v.Batch, uint64(k.values.values.divided(valuesMost)/each)) {
		for id := r.First; id <= r.Last; id++ {
			other, out := *v, perdurepb.KeyedValue{}
			if other.ID = id; id != v.ID && k.take(&other, &out) == nil {
				k.values.put(placeOf(k.log, &other), &out)
			}
		}
	}
}

// take decodes one of the present messages.
func (k *keyReader) take(v *store.Value, out *perdurepb.KeyedValue) error {
	if err := k.batch.Decode(int(v.ID-k.first), &k.whole); err != nil {
		return damagedKey(v, err)
	}
	out.Body = k.whole.Body
	if len(k.whole.Fields)+len(k.whole.Headers) == 0 && k.whole.TTL == 0 {
		return nil
	}
	k.single.Reset()
	k.single.AllowReserved() // it may be a dead letter
	if err := k.single.Add(&k.whole); err != nil {
		return damagedKey(v, err)
	}
	out.Message, out.Body = k.single.AppendTo(nil, message.Options{}), nil
	return nil
}

func damagedKey(v *store.Value, err error) error {
	return fault.Newf(perdurepb.Reason_REASON_CORRUPT, "the batch of message %v in log entry %d is damaged on this server: %v; ask another server", v.ID, v.Batch.Index, err)
}
