package dataapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/forgateway"
	"github.com/perdure/perdure/internal/longlock"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/meter"
)

// deleted is the data of the event delete.
type deleted struct {
	Key string `json:"key"`
	written
}

// resetEvent has an empty id, so that a caller does not resume from the copy that it forgets.
const resetEvent = "event: reset\nid:\ndata: {}\n\n"

// events is the answer of a watch, in server-sent events.
type events struct {
	*call
	lag     lag
	ready   bool           // the caller has all present values
	writing longlock.Mutex // comments come from another goroutine
}

func watch(ctx context.Context, c *call) (any, error) {
	s := &events{call: c}
	options := []client.WatchOption{client.WithPrefix(c.Text("prefix")), client.WithNewSnapshots()}
	resumes := false
	// A browser keeps the URL when it reconnects, so the header is newer.
	if after := cmp.Or(c.r.Header.Get("Last-Event-ID"), c.Text("after")); after != "" {
		v, number, early, err := parseEventID(after)
		if err != nil {
			return nil, httpjson.Invalid("%.60q is not the id of an event; give the last one that you have seen, unchanged, or none for all present values", after)
		}
		switch resumes = v.Revision != 0; {
		case !resumes:
		case early:
			options = append(options, client.AfterPlace(forgateway.Place{After: uint64(v.Revision), History: v.Lineage, Until: number}))
		default:
			s.ready = true
			options = append(options, client.AfterVersion(v), client.WithMapID(number))
		}
	}
	opening, cancel := c.bounded(ctx, 0)
	m, _, err := c.confirmMap(opening)
	if cancel(); err != nil {
		return nil, err
	}
	defer s.lag.stop()
	if err := s.lag.start(ctx, c, s.ready); err != nil {
		return nil, err
	}
	c.w.Header().Set("Content-Type", eventsType)
	c.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	if c.r.Method == http.MethodHead {
		return answered{}, nil
	}
	var commenting sync.WaitGroup
	defer commenting.Wait()
	defer s.end(nil)
	if resumes {
		s.send([]byte(":\n\n"), true)
	} else {
		s.send([]byte(resetEvent), true)
	}
	commenting.Go(func() { s.comment(ctx) })
	for d, err := range m.Watch(ctx, options...) {
		if err == nil {
			err = s.pass(d)
		}
		if err != nil {
			s.send(event("error", "", c.describe(cmp.Or(context.Cause(ctx), err)).Encode()), true)
			break
		}
	}
	return answered{}, nil
}

// comment sends comments until ctx ends.
func (s *events) comment(ctx context.Context) {
	for tick := time.Tick(commentEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		s.send([]byte(":\n\n"), true)
		if err := s.api.host.Still(*s.who); err != nil { // a certificate may have expired before the realm was secured
			s.end(err)
		}
	}
}

// pass sends the event of a delivery.
func (s *events) pass(d client.Delivery) (err error) {
	if d.NewSnapshot() {
		s.ready = false
		s.send([]byte(resetEvent), true)
	}
	name, id, data := "put", "", any(nil)
	switch {
	case d.EndOfSnapshot():
		name, data, s.ready = "ready", done{}, true
	case d.Deleted():
		name, data = "delete", deleted{d.Key(), writtenAt(d.Version())}
	default:
		if data, err = s.entry(d.Key(), d.Version(), d.Stamp(), d.Message); err != nil {
			return err
		}
	}
	switch v := d.Version(); {
	case v.Revision == 0:
	case s.ready:
		id = eventID(v, d.MapID())
	default:
		id = earlyEventID(d.Place())
	}
	if err := s.take(sizeOf(data)); err != nil {
		return err
	}
	text, err := httpjson.Marshal(data)
	if err != nil {
		return err
	}
	s.lag.busy()
	s.send(event(name, id, text), s.ready)
	if s.held.Count(s.needs); d.EndOfSnapshot() {
		s.lag.caughtUp()
	}
	return nil
}

// take gets room for an event. Its value is there already, and the server has had room for it until now. So the
// event may exceed the shares, as long as it leaves room for others.
func (s *events) take(size int64) error {
	if s.held.Fits(s.needs + size) {
		return nil
	}
	if used, most := s.api.host.Meter().Bytes(meter.Watches); used+size > most/8*7 {
		return s.held.Hold(s.r.Context(), s.needs+size)
	}
	s.held.Count(s.needs + size)
	return nil
}

// eventID returns where a caller can resume. A version alone would also fit a later map of the same name.
func eventID(v client.Version, mapID uint64) string { return fmt.Sprintf("%v.%x", v, mapID) }

// earlyEventID returns where a caller can resume before ready. A leading zero after the point marks it. A server that
// does not know the mark sees the id of an event from another lineage, and begins again with a reset.
func earlyEventID(p forgateway.Place) string {
	return fmt.Sprintf("%v.0%x", client.Version{Revision: message.ID(p.After), Lineage: p.History}, p.Until)
}

// parseEventID returns the parts of an id. early says that it comes from earlyEventID. It also takes the version of an entry.
func parseEventID(id string) (v client.Version, number uint64, early bool, err error) {
	version, rest, found := strings.Cut(id, ".")
	if v, err = client.ParseVersion(version); err == nil && found {
		number, err = strconv.ParseUint(rest, 16, 64)
	}
	return v, number, len(rest) > 1 && rest[0] == '0', err
}

func event(name, id string, data []byte) []byte {
	if id != "" {
		name += "\nid: " + id
	}
	return append(append([]byte("event: "+name+"\ndata: "), usertext.Harmless(data)...), "\n\n"...)
}

// send sends text. If that fails, it ends the watch.
func (s *events) send(text []byte, flush bool) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.write(text, flush); err != nil {
		s.end(err)
	}
}
