//go:build integration

package integration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// heldWatch is a watcher's stream. The server stands still in each Send until the test asks for the
// next frame.
type heldWatch struct {
	grpc.ServerStream
	ctx    context.Context
	frames chan *perdurepb.WatchKeysResponse
	ended  chan error
}

func (w *heldWatch) Context() context.Context { return w.ctx }

func (w *heldWatch) Send(r *perdurepb.WatchKeysResponse) error {
	for _, frame := range []*perdurepb.WatchKeysResponse{r, nil} {
		select {
		case w.frames <- frame:
		case <-w.ctx.Done():
			return w.ctx.Err()
		}
	}
	return nil
}

func (w *heldWatch) next() (r *perdurepb.WatchKeysResponse, err error) {
	for r == nil && err == nil {
		select {
		case r = <-w.frames:
		case err = <-w.ended:
		}
	}
	return r, err
}

// The keys change while the server reads them, and then the durable is created again.
func TestWatchWhileKeysChange(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWatchWhileKeysChange)
}

func testWatchWhileKeysChange(t *testing.T) {
	n := start(t, replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, template: ftl.map.template}\n"), "    stores:\n", "    stores:\n      - name: seats\n"))
	create := func() {
		if _, err := n.messages.GetKeys(n.ctx(), &perdurepb.GetKeysRequest{Endpoint: "seats", Durable: "table", Kind: perdurepb.Kind_KIND_MAP}); err != nil {
			t.Fatal(err)
		}
	}
	create()
	p, keys := n.mustPublisher("seats"), make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	putKeys(t, p, 1, keys...)
	w := &heldWatch{ctx: n.ctx(), frames: make(chan *perdurepb.WatchKeysResponse), ended: make(chan error, 1)}
	go func() {
		w.ended <- n.WatchKeys(&perdurepb.WatchKeysRequest{Endpoint: "seats", Durable: "table"}, w)
	}()
	r, err := w.next() // opened
	for i, last := range []func() bool{func() bool { return r.GetPresent() }, func() bool { return r.GetComplete() }} {
		putKeys(t, p, uint64(2+i), keys...)
		got := 0
		for r = nil; err == nil && !last(); got += len(r.GetValues()) {
			r, err = w.next()
		}
		if got != len(keys) {
			t.Fatalf("round %d ends after %d of %d keys: %v", i, got, len(keys), err)
		}
	}
	if _, err := n.admin.DeleteDurable(n.ctx(), &perdurepb.DeleteDurableRequest{Store: "seats", Durable: "table"}); err != nil {
		t.Fatal(err)
	}
	create()
	for err == nil {
		_, err = w.next()
	}
	wantReason(t, err, perdurepb.Reason_REASON_DURABLE_DELETED)
}

// heldMap is a server with a map of 1,000 keys, "000" to "999".
type heldMap struct {
	*node
	t        *testing.T
	p        *publishing
	sequence uint64
	keys     []string
}

func heldMapRealm(t *testing.T) string {
	return replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, default_durable: table}\n"),
		"    stores:\n", "    stores:\n      - {name: seats, durables: [{name: table, type: map}]}\n")
}

func startMap(t *testing.T) *heldMap {
	n := start(t, heldMapRealm(t))
	m := &heldMap{node: n, t: t, p: n.mustPublisher("seats")}
	for i := range 1000 {
		m.keys = append(m.keys, fmt.Sprintf("%03d", i))
	}
	m.put(m.keys...)
	return m
}

func (m *heldMap) put(keys ...string) {
	m.sequence++
	putKeys(m.t, m.p, m.sequence, keys...)
}

// watch opens a stream, and holds it after its first frame.
func (m *heldMap) watch(r *perdurepb.WatchKeysRequest) (*heldWatch, *perdurepb.KeysOpened, error) {
	r.Endpoint, r.Durable = "seats", "table"
	w := &heldWatch{ctx: m.ctx(), frames: make(chan *perdurepb.WatchKeysResponse), ended: make(chan error, 1)}
	go func() { w.ended <- cmp.Or(m.WatchKeys(r, w), io.EOF) }()
	first, err := w.next()
	return w, first.GetOpened(), err
}

// present returns the values up to the frame with present.
func (m *heldMap) present(w *heldWatch) (values []*perdurepb.KeyedValue) {
	m.t.Helper()
	for {
		r, err := w.next()
		if err != nil {
			m.t.Fatal(err)
		}
		if values = append(values, r.GetValues()...); r.GetPresent() {
			return values
		}
	}
}

// free lets the log free the entries that are dead.
func (m *heldMap) free() {
	for _, h := range m.Services.All() {
		c, err := h.Group.Capture(m.ctx())
		if err != nil {
			m.t.Fatal(err)
		}
		_ = c.Close()
	}
}

func TestRangeOutlivesItsEntries(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRangeOutlivesItsEntries)
}

func testRangeOutlivesItsEntries(t *testing.T) {
	m := startMap(t)
	w, opened, err := m.watch(&perdurepb.WatchKeysRequest{Once: true, Ordered: true, From: "100", Limit: 800})
	if err != nil {
		t.Fatal(err)
	}
	m.put(append(m.keys, "5555")...)
	m.free()
	before := m.Services.All()[0].Log.RescuedBytes()
	values := m.present(w)
	for i, v := range values {
		if v.Key != m.keys[100+i] || v.Id != uint64(101+i) || string(v.Body) != "x" {
			t.Fatalf("value %d is %v", i, v)
		}
	}
	if len(values) != 800 || before == 0 {
		t.Fatalf("%d values; %d bytes were kept for them", len(values), before)
	}
	resume := &perdurepb.WatchKeysRequest{Once: true, Ordered: true, From: "900", DurableId: opened.DurableId, Lineage: opened.Lineage, UntilId: opened.LastId}
	_, _, err = m.watch(resume)
	wantReason(t, err, perdurepb.Reason_REASON_COMPACTED)
	m.put("899")
	resume.UntilId = 2001
	if w, _, err = m.watch(resume); err != nil || len(m.present(w)) != 100 {
		t.Fatalf("the range does not continue before unchanged keys: %v", err)
	}
	_, _, err = m.watch(&perdurepb.WatchKeysRequest{Ordered: true})
	wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
}

// The present values of a prefix come in the order of their ids, also those that change meanwhile.
func TestWatchOfAPrefix(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWatchOfAPrefix)
}

func testWatchOfAPrefix(t *testing.T) {
	m := startMap(t)
	m.put("421")
	w, _, err := m.watch(&perdurepb.WatchKeysRequest{Prefix: "42"})
	if err != nil {
		t.Fatal(err)
	}
	m.put("420", "500")
	got := ""
	for _, v := range m.present(w) {
		got += v.Key[2:]
	}
	if got != "2345678910" {
		t.Fatalf("the keys end with %s", got)
	}
	m.put(m.keys[500:]...)
	m.put("000", "42x", "001")
	r, err := w.next()
	for err == nil && len(r.GetValues()) == 0 { // a heartbeat
		r, err = w.next()
	}
	if err != nil || len(r.Values) != 1 || r.Values[0].Key != "42x" || r.NextId != 1506 || !r.Complete {
		t.Fatalf("%v, %v", r, err)
	}
}

// compact moves the batches of all sparse entries.
func (m *heldMap) compact() {
	h := m.Services.All()[0]
	var list []store.Sparse
	err := h.Group.Do(m.ctx(), func(cluster.Now) { list, _ = h.Core.Sparse(&store.Sweep{Before: h.Core.Applied() + 1, Gain: 1}) })
	commands, unread := stored.Compacts(h.Log, list)
	if err != nil || unread != nil || len(commands) == 0 {
		m.t.Fatalf("%d commands: %v, %v", len(commands), err, unread)
	}
	for _, command := range append([][]byte{store.AppendRaise(nil, store.LevelCompact)}, commands...) {
		if r, err := submit.One[store.Result](m.ctx(), h.Group, command); err != nil || r.Code != store.OK {
			m.t.Fatalf("%+v, %v", r, err)
		}
	}
}

func (m *heldMap) wantAllValues(w *heldWatch) {
	m.t.Helper()
	values := m.present(w)
	if len(values) != len(m.keys) || slices.ContainsFunc(values, func(v *perdurepb.KeyedValue) bool { return string(v.Body) != "x" }) {
		m.t.Fatalf("%d values, or empty ones", len(values))
	}
}

// Compaction empties the messages that only the range still needs, and moves the others.
func TestRangeOutlivesCompaction(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRangeOutlivesCompaction)
}

func testRangeOutlivesCompaction(t *testing.T) {
	m := startMap(t)
	w, _, err := m.watch(&perdurepb.WatchKeysRequest{Once: true, Ordered: true})
	if err != nil {
		t.Fatal(err)
	}
	m.put(m.keys[100:]...)
	m.compact()
	m.free()
	m.wantAllValues(w)
	if _, err := w.next(); !errors.Is(err, io.EOF) {
		t.Fatalf("the range ends with %v", err)
	}
	m.until("the log has released the old entry", func() bool { return m.Services.All()[0].Log.RescuedBytes() == 0 })
}

// Compaction moves messages after a watcher has looked them up.
func TestWatcherFollowsMovedMessages(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWatcherFollowsMovedMessages)
}

func testWatcherFollowsMovedMessages(t *testing.T) {
	m := startMap(t)
	var b message.Builder
	if err := b.Add(&message.Message{Key: "large", Body: make([]byte, 256<<10)}); err != nil { // it fills a frame
		t.Fatal(err)
	}
	posts := []*perdurepb.Transaction_Post{{Endpoint: "seats", Durable: "table"}}
	m.sequence++
	if o := m.p.transact(m.sequence, 1, transactionOf(t, &perdurepb.Transaction{Posts: posts}, b.AppendTo(nil, message.Options{}))); o.Error != nil {
		t.Fatal(o.Error)
	}
	m.put(m.keys...)
	m.put(m.keys[:900]...)
	w, _, err := m.watch(&perdurepb.WatchKeysRequest{})
	if err == nil {
		_, err = w.next()
	}
	if err != nil {
		t.Fatal(err)
	}
	m.compact()
	m.free()
	m.wantAllValues(w)
}

// A replica that installs a snapshot loses its entries before its service knows the new places. A key whose
// message has only moved never comes again, so the watcher's position must not pass it.
func TestWatcherDoesNotPassAnUnreadKey(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testWatcherDoesNotPassAnUnreadKey)
}

func testWatcherDoesNotPassAnUnreadKey(t *testing.T) {
	m := startMap(t)
	m.put("later")
	m.free()
	h := m.Services.All()[0]
	var lost error
	if err := h.Group.Do(m.ctx(), func(cluster.Now) {
		first, _ := h.Log.FirstIndex()
		h.Core.Durables(0, func(d store.Durable) bool {
			v, ok := d.Value([]byte("000"))
			if applied := h.Core.Applied(); ok {
				lost = h.Log.Checkpoint(cluster.Checkpoint{Applied: applied, First: first, Dead: []cluster.Range{{Lo: v.Batch.Index, Hi: v.Batch.Index + 1}}})
			}
			return !ok
		})
	}); err != nil || lost != nil {
		t.Fatal(err, lost)
	}
	w, _, err := m.watch(&perdurepb.WatchKeysRequest{})
	for err == nil {
		var r *perdurepb.WatchKeysResponse
		if r, err = w.next(); r.GetNextId() != 0 {
			t.Fatalf("the client may continue after %d, and has got %d of 1001 keys", r.GetNextId(), len(r.GetValues()))
		}
	}
	wantReason(t, err, perdurepb.Reason_REASON_OVERLOADED)
}

// A watcher has all keys of a map, which is then deleted and created again. The watcher must not continue.
func TestPositionOfADeletedMap(t *testing.T) {
	t.Parallel()
	define := func(durables string) string {
		return replace(t, replace(t, testRealm, "endpoints:\n", "endpoints:\n  - {name: seats, store: seats, template: ftl.map.template}\n"),
			"    stores:\n", "    stores:\n      - {name: seats, durables: ["+durables+"]}\n")
	}
	create := func(m *heldMap) {
		if _, err := m.messages.GetKeys(m.ctx(), &perdurepb.GetKeysRequest{Endpoint: "seats", Durable: "table", Kind: perdurepb.Kind_KIND_MAP}); err != nil {
			m.t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		durables string
		renew    func(m *heldMap)
	}{
		"by a client": {"", func(m *heldMap) {
			if _, err := m.admin.DeleteDurable(m.ctx(), &perdurepb.DeleteDurableRequest{Store: "seats", Durable: "table"}); err != nil {
				m.t.Fatal(err)
			}
			create(m)
		}},
		"by the definition": {"{name: table, type: map}", func(m *heldMap) {
			m.apply(define(""))
			m.apply(define("{name: table, type: map}"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				m := &heldMap{node: start(t, define(c.durables)), t: t}
				create(m)
				m.p = m.mustPublisher("seats")
				m.put("a")
				_, old, err := m.watch(&perdurepb.WatchKeysRequest{})
				if err != nil {
					t.Fatal(err)
				}
				c.renew(m)
				_, fresh, err := m.watch(&perdurepb.WatchKeysRequest{})
				if err != nil {
					t.Fatal(err)
				}
				m.put("b")
				for _, start := range []perdurepb.WatchKeysRequest_Start{
					perdurepb.WatchKeysRequest_START_UNSPECIFIED, perdurepb.WatchKeysRequest_START_REVISION,
				} {
					w, _, _ := m.watch(&perdurepb.WatchKeysRequest{AfterId: old.GetLastId(), Start: start})
					_, err = w.next()
					wantReason(t, err, perdurepb.Reason_REASON_COMPACTED)
					w, _, _ = m.watch(&perdurepb.WatchKeysRequest{AfterId: fresh.GetLastId(), Start: start})
					if r, err := w.next(); len(r.GetValues()) != 1 {
						t.Errorf("a watcher of the new, empty map gets %v, %v", r, err)
					}
				}
			})
		})
	}
}

// A browse of the whole store leaves out the values of an independent map. A saved state must have them,
// also those that share a batch with replaced ones.
func TestSavedStateHasIndependentValues(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSavedStateHasIndependentValues)
}

func testSavedStateHasIndependentValues(t *testing.T) {
	m := startMap(t)
	m.put(m.keys[500:]...)
	file, _, _ := m.save(&perdurepb.SaveClusterRequest{Online: true})
	other := &heldMap{node: start(t, heldMapRealm(t)), t: t, keys: m.keys}
	if _, err := other.load(&perdurepb.LoadOpen{}, file); err != nil {
		t.Fatal(err)
	}
	other.resume()
	w, _, err := other.watch(&perdurepb.WatchKeysRequest{})
	if err != nil {
		t.Fatal(err)
	}
	other.wantAllValues(w)
}
