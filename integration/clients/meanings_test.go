//go:build clients && linux

package clients

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// The stores of the table. Each message of events has its id as its body.
const meaningsRealm = `
realm: tests
clusters:
  - name: main
    stores:
      - {name: orders, endpoint: true, retention: {messages: 100}} # has the messages of publishOrders
      - {name: live, endpoint: true}                               # gets them after a durable is created
      - {name: events, endpoint: true, retention: {messages: 6}}   # had 1 to 10; the retention has dropped 1 to 4, and 7 is purged
      - {name: later, endpoint: true, retention: {messages: 100}}
      - {name: maps, endpoint: true}
`

// usersZone is the time zone of the commands and the packages. Its offset is +05:30 all year.
const usersZone = "Asia/Kolkata"

// The calls of a question.
const (
	askCreate  = "create"
	askRewind  = "rewind"
	askBrowse  = "browse"
	askPut     = "put"
	askPublish = "publish"
)

// The conditions of a put.
const (
	noCondition    = "omitted"
	noVersion      = "none" // None, undefined, the revision 0, or If-None-Match: *
	staleVersion   = "stale"
	currentVersion = "current"
)

// question is a call that every interface spells in its own way.
type question struct {
	Call      string `json:"call"`
	Store     string `json:"store"`
	Matcher   string `json:"matcher"`
	ID        string `json:"id"`
	Time      string `json:"time"` // a start, or the time of delivery
	Earliest  bool   `json:"earliest"`
	Condition string `json:"condition"`

	key string // what has happened to the key of a put: "", "set" or "deleted"

	// The test sets these.
	Name    string `json:"name"` // of the durable, of the key, or the body
	Version string `json:"version"`
}

// meaning is a row of the table. An answer is the reason of a refusal, or else:
//
//	create, rewind   the bodies that the durable has
//	browse           the bodies, and where it says that it begins
//	put              the key's value
//	publish          the time of delivery
type meaning struct {
	name   string
	ask    question
	want   string
	except map[string]string // the interfaces that differ on purpose
}

// notOffered is the answer of an interface that cannot spell a question.
const notOffered = "not offered"

// meanings returns the table. eighth is a time after the seventh message of events, and not after the eighth.
func meanings(eighth time.Time) (table []meaning) {
	const all, invalid = "5 6 8 9 10", "INVALID_ARGUMENT"
	there := eighth.In(time.FixedZone("", (5*60+30)*60))
	usage := map[string]string{"commands": "USAGE"}
	// Go has no times without a zone. A server does not know the zone of its caller.
	local := map[string]string{"Go": notOffered, "HTTP": invalid}

	for _, m := range []struct{ matcher, want string }{
		{`{"paid":true}`, "paid"},
		{`{"paid":false}`, "unpaid unknown"}, // an absent field counts as false
		{`{"paid":{"exists":true}}`, "paid unpaid"},
		{`{"paid":{"exists":false}}`, "unknown"},
		{`{"gift":true}`, ""},
		{`{"paid":{"is":false}}`, "unpaid"},
	} {
		table = append(table,
			meaning{"new messages " + m.matcher, question{Call: askCreate, Store: "live", Matcher: m.matcher}, m.want, nil},
			meaning{"replay " + m.matcher, question{Call: askCreate, Store: "orders", Matcher: m.matcher, Earliest: true}, m.want, nil},
			meaning{"browse " + m.matcher, question{Call: askBrowse, Store: "orders", Matcher: m.matcher}, m.want, nil})
	}

	for _, s := range []struct {
		name             string
		from             question
		durable, browsed string // durable is the answer of create and rewind
		except           map[string]string
	}{
		{"earliest", question{Earliest: true}, all, all, nil},
		{"dropped", question{ID: "4"}, "COMPACTED", all + " (begins at 5)", nil},
		{"first retained", question{ID: "5"}, all, all, nil},
		{"purged gap", question{ID: "7"}, "8 9 10", "8 9 10", nil},
		{"next", question{ID: "11"}, "", "", nil},
		{"ahead", question{ID: "12"}, invalid, "", nil},
		{"id 0", question{ID: "0"}, invalid, invalid, usage},
		{"dropped time", question{Time: "2020-01-01T00:00:00Z"}, "COMPACTED", all + " (begins at 5)", nil},
		{"time ahead", question{Time: "2200-01-01T00:00:00Z"}, invalid, "", nil},
		{"time with Z", question{Time: eighth.UTC().Format(time.RFC3339Nano)}, "8 9 10", "8 9 10", nil},
		{"time with an offset", question{Time: there.Format(time.RFC3339Nano)}, "8 9 10", "8 9 10", nil},
		{"time without an offset", question{Time: there.Format("2006-01-02T15:04:05.000")}, "8 9 10", "8 9 10", local},
	} {
		for _, c := range [][2]string{{askCreate, s.durable}, {askRewind, s.durable}, {askBrowse, s.browsed}} {
			s.from.Call, s.from.Store = c[0], "events"
			table = append(table, meaning{c[0] + " " + s.name, s.from, c[1], s.except})
		}
	}

	return append(table, []meaning{
		{"create id 1", question{Call: askCreate, Store: "events", ID: "1"}, "COMPACTED", nil},
		// The admin API keeps the meaning that its manual of 0.6 has promised.
		{"rewind id 1", question{Call: askRewind, Store: "events", ID: "1"}, "COMPACTED", map[string]string{"HTTP": all}},

		{"no key, no condition", question{Call: askPut, Condition: noCondition}, "new", nil},
		{"no key, no version", question{Call: askPut, Condition: noVersion}, "new", nil},
		{"key, no condition", question{Call: askPut, key: "set", Condition: noCondition}, "new", nil},
		{"key, no version", question{Call: askPut, key: "set", Condition: noVersion}, "CONFLICT", nil},
		{"key, stale version", question{Call: askPut, key: "set", Condition: staleVersion}, "CONFLICT", nil},
		{"key, current version", question{Call: askPut, key: "set", Condition: currentVersion}, "new", nil},
		{"deleted key, no version", question{Call: askPut, key: "deleted", Condition: noVersion}, "new", nil},
		{"deleted key, its last version", question{Call: askPut, key: "deleted", Condition: currentVersion}, "CONFLICT", nil},

		{"delivery with Z", question{Call: askPublish, Time: "2200-01-08T13:37:00Z"}, "2200-01-08T13:37:00Z", nil},
		{"delivery with an offset", question{Call: askPublish, Time: "2200-01-08T13:37:00-05:00"}, "2200-01-08T18:37:00Z", nil},
		{"delivery without an offset", question{Call: askPublish, Time: "2200-01-08T13:37:00"}, "2200-01-08T08:07:00Z", local},
	}...)
}

// TestMeanings asks each question of the table through every interface. The Go client then looks at what the call has done.
func TestMeanings(t *testing.T) {
	if *installed == "" {
		t.Fatal("the flag -installed is missing; start these tests with integration/clients/run")
	}
	f := harness.New(t, 1)
	f.ServeHTTP()
	f.StartAll()
	f.Apply(meaningsRealm)
	f.Cluster("main")
	w := witness{f.Client()}
	w.publishOrders(t, "orders")
	table := meanings(w.publishEvents(t))
	for _, a := range adaptersOf(t, f) {
		for i, row := range table {
			want := cmp.Or(row.except[a.name], row.want)
			if want == notOffered || slices.Contains(a.lacks, row.ask.Call) {
				continue
			}
			t.Run(a.name+"/"+row.name, func(t *testing.T) {
				row.ask.Name = fmt.Sprint(a.name, "-", i)
				if got, why := w.observe(t, a, row.ask); got != want {
					t.Errorf("the answer is %q, want %q. %s", got, want, why)
				}
			})
		}
	}
}

// witness prepares the stores for a question, and reads its effect.
type witness struct{ c *client.Client }

// observe returns the answer to a question, and the text of a refusal.
func (w witness) observe(t *testing.T, a adapter, q question) (answer, why string) {
	switch q.Call {
	case askRewind:
		_, err := w.c.Admin().EnsureDurable(t.Context(), q.Store, q.Name)
		must(t, err)
	case askPut:
		q.Store = "maps"
		q.Version = w.prepareKey(t, q)
	case askPublish:
		q.Store = "later"
	}
	r := a.ask(t, q)
	if r.Reason != "" {
		return r.Reason, r.Message
	}
	switch q.Call {
	case askBrowse:
		return r.browsed(), ""
	case askPut:
		return string(w.entry(t, q.Name).Value), ""
	case askPublish:
		return w.delivery(t, q), ""
	}
	if q.Store == "live" {
		w.publishOrders(t, q.Store)
	}
	return w.backlog(t, q), ""
}

func (w witness) publish(t *testing.T, store string, m *message.Message) {
	_, err := w.c.Tx().Publish(store, m).Commit(t.Context())
	must(t, err)
}

func (w witness) publishOrders(t *testing.T, store string) {
	w.publish(t, store, (&message.Message{Body: []byte("paid")}).SetBool("paid", true))
	w.publish(t, store, (&message.Message{Body: []byte("unpaid")}).SetBool("paid", false))
	w.publish(t, store, &message.Message{Body: []byte("unknown")})
}

// publishEvents fills the store events. It returns the millisecond of the eighth message, which JavaScript can hold.
func (w witness) publishEvents(t *testing.T) (eighth time.Time) {
	for id := 1; id <= 10; id++ {
		harness.Pause(2 * time.Millisecond) // each message gets a millisecond of its own
		w.publish(t, "events", &message.Message{Body: fmt.Append(nil, id)})
	}
	harness.Await(t, patience, "the retention", func(ctx context.Context) error {
		s, err := w.c.Admin().Store(ctx, "events")
		if err == nil && s.Retained != 6 {
			return fmt.Errorf("it has %d messages", s.Retained)
		}
		return err
	})
	_, err := admin.New(w.c).PurgeStoreMessages(t.Context(), "events", admin.Selection{IDs: []message.ID{7}})
	must(t, err)
	for s, err := range w.c.Browse(t.Context(), "events", client.FromID(8), client.Limit(1)) {
		must(t, err)
		eighth = s.Stamp().Truncate(time.Millisecond)
	}
	return eighth
}

// backlog returns the bodies that a durable has at the end of its replay.
func (w witness) backlog(t *testing.T, q question) string {
	harness.Await(t, patience, "the replay", func(ctx context.Context) error {
		d, err := w.c.Admin().Durable(ctx, q.Store, q.Name)
		if err == nil && d.ReplayLeft > 0 {
			return fmt.Errorf("%d messages are left", d.ReplayLeft)
		}
		return err
	})
	var bodies []string
	for s, err := range w.c.Browse(t.Context(), q.Store, client.OfDurable(q.Name)) {
		must(t, err)
		bodies = append(bodies, string(s.Body()))
	}
	// The durable would keep messages that the retention drops.
	must(t, w.c.Admin().DeleteDurable(t.Context(), q.Store, q.Name))
	return strings.Join(bodies, " ")
}

// delivery returns when the message of a question is to be delivered.
func (w witness) delivery(t *testing.T, q question) string {
	for s, err := range w.c.Browse(t.Context(), q.Store) {
		must(t, err)
		m, err := s.Message()
		must(t, err)
		if string(m.Body) == q.Name {
			return m.DeliverAt.UTC().Format(time.RFC3339Nano)
		}
	}
	return "no message"
}

func seatsOf(t *testing.T, c *client.Client) *client.Map {
	m, err := c.Map(t.Context(), "maps", "seats")
	must(t, err)
	return m
}

func (w witness) entry(t *testing.T, key string) client.Entry {
	e, err := seatsOf(t, w.c).Get(t.Context(), key)
	must(t, err)
	return e
}

// prepareKey gives the key of a put its past, and returns the version that the put names.
func (w witness) prepareKey(t *testing.T, q question) string {
	seats, versions := seatsOf(t, w.c), map[string]string{}
	if q.key == "" {
		return ""
	}
	for _, which := range []string{staleVersion, currentVersion} {
		_, err := seats.Put(t.Context(), q.Name, []byte(which))
		must(t, err)
		versions[which] = w.entry(t, q.Name).Version().String()
	}
	if q.key == "deleted" {
		must(t, seats.Delete(t.Context(), q.Name))
	}
	return versions[q.Condition]
}
