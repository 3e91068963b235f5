package dataapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

// openMaps has the maps that a client has opened lately. Reads of one client.Map travel together.
type openMaps struct {
	mu    sync.Mutex
	known map[[2]string]*client.Map // by endpoint and name
	since time.Time
}

// get returns a map that exists, or that existed a moment ago.
func (o *openMaps) get(ctx context.Context, c *client.Client, endpoint, name string) (*client.Map, error) {
	key := [2]string{endpoint, name}
	o.mu.Lock()
	if len(o.known) >= maxMaps || time.Since(o.since) > mapAge {
		o.known, o.since = map[[2]string]*client.Map{}, time.Now()
	}
	m := o.known[key]
	o.mu.Unlock()
	if m != nil {
		return m, nil
	}
	m, err := c.Map(ctx, endpoint, name, client.MustExist())
	if err == nil {
		o.mu.Lock()
		o.known[key] = m
		o.mu.Unlock()
	}
	return m, err
}

func (c *call) openMap(ctx context.Context) (*client.Map, error) {
	return c.client.maps.get(ctx, c.client.Client, c.endpoint, c.name("map"))
}

// confirmMap returns a map that exists now, and the lineage of its store.
func (c *call) confirmMap(ctx context.Context) (*client.Map, uint64, error) {
	m, err := c.openMap(ctx)
	if err != nil {
		return nil, 0, err
	}
	none, err := m.Get(ctx, "") // no key is empty
	return m, none.Version().Lineage, err
}

// written names the change of a key.
type written struct {
	Revision string `json:"revision"`
	Version  string `json:"version"`
}

func writtenAt(v client.Version) written { return written{httpjson.IDText(v.Revision), v.String()} }

// entry is a key with its value.
type entry struct {
	Key string `json:"key"`
	written
	Stamp time.Time `json:"stamp"`
	httpjson.Message
}

// entry converts the value of a key. read returns its message.
func (c *call) entry(key string, v client.Version, stamp time.Time, read func() (message.Message, error)) (entry, error) {
	m, err := read()
	if err != nil {
		return entry{}, httpjson.Failuref("CORRUPT", "the value of key %q cannot be read: %s; set it again", key, httpjson.Plain(err))
	}
	return entry{key, writtenAt(v), stamp.UTC(), c.Whole(&m)}, nil
}

func (c *call) setTag(v client.Version) { c.w.Header()["ETag"] = []string{`"` + v.String() + `"`} }

// readOptions returns what the parameter stale says.
func (c *call) readOptions() []client.ReadOption {
	if stale := httpjson.Value[time.Duration](c.Params, "stale"); stale > 0 {
		return []client.ReadOption{client.Stale(stale)}
	}
	return nil
}

func getKey(ctx context.Context, c *call) (any, error) {
	m, err := c.openMap(ctx)
	if err != nil {
		return nil, err
	}
	e, err := c.get(ctx, m)
	if err != nil {
		return nil, err
	}
	if !e.Exists() {
		return nil, httpjson.Failuref("NOT_FOUND", "map %s has no key %q", c.name("map"), e.Key)
	}
	c.setTag(e.Version())
	switch want := conditionOf(c.r); {
	case !want.matches(e):
		return nil, want.unmet(e)
	case !want.differs(e):
		c.w.WriteHeader(http.StatusNotModified)
		return answered{}, nil
	}
	if !httpjson.Prefers(c.r, bytesType) {
		return c.entry(e.Key, e.Version(), e.Time, e.Message)
	}
	if err := c.hold(int64(len(e.Value))); err != nil {
		return nil, err
	}
	c.w.Header().Set("Content-Type", bytesType)
	c.w.Header().Set("Content-Length", strconv.Itoa(len(e.Value)))
	_ = c.write(e.Value, true) // the caller may have disconnected
	return answered{}, nil
}

// write sends a part of an answer that is not JSON.
func (c *call) write(part []byte, flush bool) error {
	control := http.NewResponseController(c.w)
	if err := control.SetWriteDeadline(time.Now().Add(httpjson.WritePatience)); err != nil {
		return err
	}
	if _, err := c.w.Write(part); err != nil || !flush {
		return err
	}
	return control.Flush()
}

func putKey(ctx context.Context, c *call) (any, error) {
	value := httpjson.ValueOr(c.Params, "body", httpjson.ValueOr(c.Params, "body_base64", c.raw))
	if c.raw == nil && c.Has("body") == c.Has("body_base64") {
		return nil, c.orBytes(httpjson.Invalid(`give the value either as body or as body_base64, as in {"body":"text"}`))
	}
	if _, err := httpjson.IdempotencyKey(c.r); err != nil { // a refused request creates no map
		return nil, err
	}
	// The lineage comes first. If a restore follows, the version of the answer matches no value.
	m, lineage, err := c.confirmMap(ctx)
	if errors.Is(err, client.ErrNoSuchDurable) && c.r.Header["If-Match"] == nil {
		if _, err = c.client.Map(ctx, c.endpoint, c.name("map")); err == nil {
			m, lineage, err = c.confirmMap(ctx)
		}
	}
	if err != nil {
		return nil, err
	}
	ttl := client.WithTTL(httpjson.Value[time.Duration](c.Params, "ttl"))
	receipts, err := c.changeKey(ctx, m, func(tx *client.Tx, key string) { tx.Put(m, key, value, ttl) })
	if err != nil {
		return nil, err
	}
	v := client.Version{Lineage: lineage, Revision: receipts[0].ID}
	c.setTag(v)
	return writtenAt(v), nil
}

func deleteKey(ctx context.Context, c *call) (any, error) {
	m, err := c.openMap(ctx)
	if err != nil {
		return nil, err
	}
	_, err = c.changeKey(ctx, m, func(tx *client.Tx, key string) { tx.Delete(m, key) })
	return done{}, err
}

// entries is a page of keys.
type entries struct {
	Entries []entry `json:"entries"`
	Next    string  `json:"next,omitempty"`
}

func listKeys(ctx context.Context, c *call) (any, error) {
	if err := c.hold(workBytes); err != nil {
		return nil, err
	}
	m, err := c.openMap(ctx)
	if err != nil {
		return nil, err
	}
	page, size := entries{Entries: []entry{}}, 0
	// A range does not say whether its limit of bytes has ended it, so the last page needs one more.
	for from, more := c.Text("from"), true; more; {
		more = false
		options := append(c.readOptions(), client.FromKey(from), client.MaxKeys(c.Limit()+1-len(page.Entries)), client.MaxValueBytes(takeBytes), client.Buffered())
		for e, err := range m.Range(ctx, c.Text("prefix"), options...) {
			if err != nil {
				return nil, err
			}
			one, err := c.entry(e.Key, e.Version(), e.Time, e.Message)
			if err != nil {
				return nil, err
			}
			if size += len(e.Value) + len(one.Fields) + len(one.Headers); len(page.Entries) == c.Limit() || len(page.Entries) > 0 && size > takeBytes {
				page.Next = e.Key
				return page, nil
			}
			page.Entries, from, more = append(page.Entries, one), e.Key+"\x00", true
		}
	}
	return page, nil
}
