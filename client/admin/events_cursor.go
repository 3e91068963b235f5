package admin

import (
	"encoding/base64"
	"encoding/json"
	"hash/fnv"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
)

const (
	// sameFactWithin is how far apart two servers may date the same event.
	sameFactWithin = 5 * time.Second
	// maxFacts bounds the shared events that a reader remembers, and cursorFacts those in the text
	// of a cursor. If a server reports a forgotten one, the reader shows it again.
	maxFacts    = 1024
	cursorFacts = 24
	// maxCursor bounds the text of a cursor.
	maxCursor = 64 << 10
)

// eventCursor says which events a reader has returned. It holds no addresses, because a caller
// may get it from someone else.
type eventCursor struct {
	Servers map[string]eventPosition `json:"s"`
	Facts   []*eventFact             `json:"f,omitempty"` // oldest first
}

type eventPosition struct {
	Incarnation uint64 `json:"i"`
	Last        uint64 `json:"l"`
}

// eventFact is an event that several servers may report.
type eventFact struct {
	Hash    uint64   `json:"h"`
	Millis  int64    `json:"t"`
	Servers []string `json:"s"` // that have reported it
}

func parseEventCursor(text string) (*eventCursor, error) {
	if text == "" {
		return &eventCursor{Servers: map[string]eventPosition{}}, nil
	}
	c := &eventCursor{}
	if len(text) <= maxCursor {
		b, err := base64.RawURLEncoding.DecodeString(text)
		if err == nil && json.Unmarshal(b, c) == nil && c.Servers != nil && !slices.Contains(c.Facts, nil) {
			return c, nil
		}
	}
	return nil, clienterr.Refusal(client.ErrInvalidArgument, nil, "the cursor is not that of a page of events; pass it unchanged, or begin without one")
}

// String returns the text that parseEventCursor reads.
func (c *eventCursor) String() string {
	b, _ := json.Marshal(eventCursor{c.Servers, c.Facts[max(0, len(c.Facts)-cursorFacts):]}) // strings and numbers cannot fail
	return base64.RawURLEncoding.EncodeToString(b)
}

// see records a shared event, and reports whether another server has reported it before. If the
// same server reports it twice, it has happened twice.
func (c *eventCursor) see(e *RealmEvent) (fact *eventFact, known bool) {
	h := fnv.New64a()
	_, _ = h.Write([]byte(e.Kind + "\x00" + e.Cluster + "\x00" + e.Text))
	hash, nearest := h.Sum64(), sameFactWithin
	for _, f := range c.Facts {
		if f.Hash != hash || slices.Contains(f.Servers, e.Server) {
			continue
		}
		if apart := e.Time.Sub(time.UnixMilli(f.Millis)).Abs(); apart <= nearest {
			fact, nearest = f, apart
		}
	}
	if known = fact != nil; !known {
		fact = &eventFact{Hash: hash, Millis: e.Time.UnixMilli()}
		c.Facts = append(c.Facts[max(0, len(c.Facts)+1-maxFacts):], fact)
	}
	fact.Servers = append(fact.Servers, e.Server)
	return fact, known
}
