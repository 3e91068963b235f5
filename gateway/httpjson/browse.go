package httpjson

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/message"
)

// Encoded is the JSON of a T.
type Encoded[T any] []byte

// MarshalJSON implements [json.Marshaler].
func (e Encoded[T]) MarshalJSON() ([]byte, error) { return e, nil }

// StandsFor tells package openapi the type.
func (Encoded[T]) StandsFor() reflect.Type { return reflect.TypeFor[T]() }

// Page collects messages or dead letters, up to a limit and to MaxPage.
type Page[T any] struct {
	Items []Encoded[T]
	limit int
	bytes int
}

// NewPage returns an empty page for so many items.
func NewPage[T any](limit int) *Page[T] { return &Page[T]{Items: []Encoded[T]{}, limit: limit} }

// Full reports whether the page takes no more.
func (p *Page[T]) Full() bool { return len(p.Items) >= p.limit || p.bytes >= MaxPage }

// Add adds an item, which writes its ids as strings itself.
func (p *Page[T]) Add(item T) error {
	text, err := Marshal(item)
	p.Items, p.bytes = append(p.Items, text), p.bytes+len(text)
	return err
}

// Browsed is a page of messages.
type Browsed struct {
	Verbatim
	Lineage  string                   `json:"lineage,omitempty"` // of the messages' store
	Messages []Encoded[storedMessage] `json:"messages" types:"array"`
	Next     message.ID               `json:"next,string,omitempty"` // where the next page begins
	// RetainedFrom is set if the retention has dropped the requested start: the first id that it keeps.
	RetainedFrom message.ID `json:"retained_from,string,omitempty"`
}

// encode returns what json.Marshal would. That would parse each message again, which takes longer than all else.
func (b *Browsed) encode() ([]byte, error) {
	frame := *b
	frame.Messages = []Encoded[storedMessage]{}
	empty, err := json.Marshal(frame)
	before, after, _ := bytes.Cut(empty, []byte("[]"))
	size := len(empty)
	for _, m := range b.Messages {
		size += len(m) + 1
	}
	var text bytes.Buffer
	text.Grow(size + 1) // with the line end of the answer
	text.Write(before)
	text.WriteByte('[')
	for i, m := range b.Messages {
		if i > 0 {
			text.WriteByte(',')
		}
		json.HTMLEscape(&text, m)
	}
	text.WriteByte(']')
	text.Write(after)
	return text.Bytes(), err
}

// storedMessage is a message of a page.
type storedMessage struct {
	ID    message.ID `json:"id,string"`
	Store string     `json:"store"`
	Stamp time.Time  `json:"stamp"`
	Count int        `json:"count"`
	// Failed is the part of Count that is certain. The other deliveries may not have happened.
	Failed int `json:"failed_deliveries,omitempty"`
	Content
}

// BrowseParams are the parameters of Browse.
const BrowseParams = "durable free matcher text newest_first from_id until_id from_time stale limit max_body fields"

// Browse answers a request for a page of messages.
func (p Params) Browse(ctx context.Context, c *client.Client, endpoint string) (*Browsed, error) {
	return p.browse(ctx, c, endpoint, p.Text("durable"), contains)
}

// BrowseQueue is Browse for the durable of a queue. Its search finds the messages that a move with the same text takes.
func (p Params) BrowseQueue(ctx context.Context, c *client.Client, endpoint, durable string) (*Browsed, error) {
	return p.browse(ctx, c, endpoint, durable, amqpview.Contains)
}

func (p Params) browse(ctx context.Context, c *client.Client, endpoint, durable string, contains func(*message.Message, []byte) bool) (*Browsed, error) {
	page, text := NewPage[storedMessage](p.Limit()), bytes.ToLower([]byte(p.Text("text")))
	searched, next, lineage := 0, message.ID(0), uint64(0)
	var retained message.ID
	options := append(p.browseOptions(durable), client.OnDropped(func(first message.ID) { retained = first }))
	answer := func(next message.ID) *Browsed {
		b := &Browsed{Messages: page.Items, Next: next, RetainedFrom: retained}
		if lineage != 0 {
			b.Lineage = LineageText(lineage)
		}
		return b
	}
	if p.Has("until_id") && !p.Flag("newest_first") {
		return nil, Invalid("the parameter until_id needs newest_first=true")
	}
	for stored, err := range c.Browse(ctx, endpoint, options...) {
		switch {
		case err != nil && next != 0 && (errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(err, client.ErrCorrupt)):
			return answer(next), nil // the caller continues the search
		case err != nil:
			return nil, err
		case page.Full() || searched == MaxSearched:
			return answer(stored.ID()), nil
		}
		m, err := stored.Message()
		if err == nil && contains(&m, text) {
			err = page.Add(storedMessage{stored.ID(), stored.Store(), stored.Stamp().UTC(), stored.DeliveryCount(), stored.FailedDeliveries(), p.Show(&m)})
		}
		if err != nil {
			return nil, Failuref("CORRUPT", "message %v cannot be read: %s", stored.ID(), Plain(err))
		}
		searched, next, lineage = searched+1, stored.ID()+1, stored.Version().Lineage
		if p.Flag("newest_first") {
			next = stored.ID() - 1
		}
	}
	return answer(0), nil
}

func (p Params) browseOptions(durable string) []client.BrowseOption {
	most := p.Limit()
	if p.Text("text") != "" {
		most = MaxSearched
	}
	// One more message shows where the next page begins.
	options := []client.BrowseOption{client.Limit(most + 1), client.OfDurable(durable), client.Stale(Value[time.Duration](p, "stale"))}
	if p.Flag("free") {
		options = append(options, client.Free())
	}
	if matcher := p.Text("matcher"); matcher != "" {
		options = append(options, client.Matching(matcher))
	}
	if p.Flag("newest_first") {
		options = append(options, client.NewestFirst(p.ID("until_id")))
	}
	for _, start := range p.Starts() {
		options = append(options, start)
	}
	return options
}

// contains reports whether a message has a text, which is in lower case.
func contains(m *message.Message, text []byte) bool {
	return len(text) == 0 || slices.ContainsFunc([][]byte{m.Body, []byte(m.Key), m.AppendJSON(nil), message.AppendHeaders(nil, m.Headers)}, func(part []byte) bool {
		return bytes.Contains(bytes.ToLower(part), text)
	}) || amqpview.EnvelopeContains(m, text)
}

// Starts returns what the parameters from_id and from_time say.
func (p Params) Starts() (list []client.StartOption) {
	if p.Has("from_id") {
		list = append(list, client.FromID(p.ID("from_id")))
	}
	if at := Value[time.Time](p, "from_time"); at.After(time.Unix(0, 0)) {
		list = append(list, client.FromTime(at))
	} else if p.Has("from_time") && !p.Has("from_id") {
		list = append(list, client.FromEarliest())
	}
	return list
}
