package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// parseMessage reads a message as message.FromRecord does. Its fields may also be a string with their JSON.
func parseMessage(raw json.RawMessage) (any, error) {
	members := map[string]json.RawMessage{}
	if err := readMembers(raw, members); err != nil {
		return nil, fmt.Errorf("it is not a JSON object: %w", err)
	}
	if string(members["truncated"]) == "true" {
		return nil, errors.New("it is truncated; browse with a larger max_body")
	}
	delete(members, "body_bytes") // of a message that was browsed
	if fields := members["fields"]; len(fields) > 0 && fields[0] == '"' {
		if members["fields"] = json.RawMessage(literal(fields)); !json.Valid(members["fields"]) {
			return nil, errors.New(`fields is not a JSON object, such as {"origin":"LAS"}`)
		}
	}
	record := []byte{'{'} // json.Marshal would change the text of a body that is JSON
	for i, name := range slices.Sorted(maps.Keys(members)) {
		if i > 0 {
			record = append(record, ',')
		}
		record = append(append(message.AppendText(record, name), ':'), members[name]...)
	}
	m, err := message.FromRecord(append(record, '}'))
	if err == nil {
		return m, nil
	}
	_, ofFields := message.FromTyped(members["fields"])
	if errors.Is(err, message.ErrForeign) || members["fields"] != nil && ofFields != nil {
		return nil, fmt.Errorf(`%s; any JSON can be published as a body: {"body": {...}}`, plain(err))
	}
	return nil, errors.New(plain(err))
}

func publish(ctx context.Context, c *call) (any, error) {
	p, err := c.client.Publisher(ctx, c.name("endpoint"))
	if err != nil {
		return nil, err
	}
	receipts, err := p.PublishBatch(ctx, value[[]*message.Message](c.params, "messages"))
	if err != nil {
		return nil, err
	}
	confirmed := receipts[0].Confirmed
	if err := p.Close(ctx); err != nil && !confirmed {
		return nil, errors.Join(client.ErrOutcomeUnknown, err)
	}
	ids := make([]string, len(receipts))
	for i, r := range receipts {
		ids[i] = idText(r.ID)
	}
	return object{"ids": ids, "store": receipts[0].Store, "confirmed": confirmed, "interested": receipts[0].Interested}, nil
}

func idText(id message.ID) string { return strconv.FormatUint(uint64(id), 10) }

// content is what a page shows of a message.
type content struct {
	Key        string          `json:"key,omitempty"`
	TTL        string          `json:"ttl,omitempty"`
	DeliverAt  time.Time       `json:"deliver_at,omitzero"`
	Fields     json.RawMessage `json:"fields"`
	Headers    json.RawMessage `json:"headers"`
	Body       *string         `json:"body"` // nil if it is not UTF-8
	BodyBase64 []byte          `json:"body_base64,omitempty"`
	BodyBytes  int             `json:"body_bytes"`
	Truncated  bool            `json:"truncated,omitempty"`
}

// show converts a message as the parameters max_body and fields say.
func (p params) show(m *message.Message) content {
	c := content{
		Key: m.Key, DeliverAt: m.DeliverAt.UTC(), Fields: m.AppendTyped(nil), Headers: message.AppendHeaders(nil, m.Headers), BodyBytes: len(m.Body),
	}
	if m.TTL != 0 {
		c.TTL = m.TTL.String()
	}
	for _, part := range []*json.RawMessage{&c.Fields, &c.Headers} {
		if len(*part) > maxShown {
			*part, c.Truncated = json.RawMessage("{}"), true
		}
	}
	if p.text("fields") == "text" {
		c.Fields = message.AppendText(nil, string(c.Fields))
	}
	end, isText := min(len(m.Body), valueOr(p, "max_body", defaultShown)), utf8.Valid(m.Body)
	c.Truncated = c.Truncated || end < len(m.Body)
	if !isText {
		c.BodyBase64 = m.Body[:end]
		return c
	}
	for end < len(m.Body) && !utf8.RuneStart(m.Body[end]) {
		end--
	}
	c.Body = new(string(m.Body[:end]))
	return c
}

// page collects messages or dead letters, up to the limit and to maxPage.
type page struct {
	limit   int
	items   []json.RawMessage
	bytes   int
	lineage uint64 // of the messages' store
}

func (p *page) full() bool { return len(p.items) >= p.limit || p.bytes >= maxPage }

func (p *page) add(item any) error {
	text, err := json.Marshal(item)
	p.items, p.bytes = append(p.items, text), p.bytes+len(text)
	return err
}

// answer returns the page. next is the id with which the next page begins, or 0 after the last page.
func (p *page) answer(key string, next message.ID) any {
	answer := object{key: listOf(p.items)}
	if next != 0 {
		answer["next"] = idText(next)
	}
	if p.lineage != 0 {
		answer["lineage"] = lineageText(p.lineage)
	}
	return verbatim{answer}
}

// storedMessage is a message of a page.
type storedMessage struct {
	ID    message.ID `json:"id,string"`
	Store string     `json:"store"`
	Stamp time.Time  `json:"stamp"`
	Count int        `json:"count"`
	content
}

func browse(ctx context.Context, c *call) (any, error) {
	p, text := &page{limit: c.limit()}, bytes.ToLower([]byte(c.text("text")))
	searched, next := 0, message.ID(0)
	if c.has("until_id") && !c.flag("newest_first") {
		return nil, invalid("the parameter until_id needs newest_first=true")
	}
	for stored, err := range c.client.Browse(ctx, c.name("endpoint"), c.browseOptions()...) {
		switch {
		case err != nil && next != 0 && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return p.answer("messages", next), nil // the caller continues the search
		case err != nil:
			return nil, err
		case p.full() || searched == maxSearched:
			return p.answer("messages", stored.ID()), nil
		}
		m, err := stored.Message()
		if err == nil && contains(&m, text) {
			err = p.add(storedMessage{stored.ID(), stored.Store(), stored.Stamp().UTC(), stored.DeliveryCount(), c.show(&m)})
		}
		if err != nil {
			return nil, failuref("CORRUPT", "message %v cannot be read: %s", stored.ID(), plain(err))
		}
		searched, next, p.lineage = searched+1, stored.ID()+1, stored.Version().Lineage
		if c.flag("newest_first") {
			next = stored.ID() - 1
		}
	}
	return p.answer("messages", 0), nil
}

func (p params) browseOptions() []client.BrowseOption {
	most := p.limit()
	if p.text("text") != "" {
		most = maxSearched
	}
	// One more message shows where the next page begins.
	options := []client.BrowseOption{client.Limit(most + 1), client.OfDurable(p.text("durable")), client.Stale(value[time.Duration](p, "stale"))}
	if p.flag("free") {
		options = append(options, client.Free())
	}
	if matcher := p.text("matcher"); matcher != "" {
		options = append(options, client.Matching(matcher))
	}
	if p.flag("newest_first") {
		options = append(options, client.NewestFirst(p.id("until_id")))
	}
	for _, start := range p.starts() {
		options = append(options, start)
	}
	return options
}

// contains reports whether a message has a text, which is in lower case.
func contains(m *message.Message, text []byte) bool {
	return len(text) == 0 || slices.ContainsFunc([][]byte{m.Body, []byte(m.Key), m.AppendJSON(nil), message.AppendHeaders(nil, m.Headers)}, func(part []byte) bool {
		return bytes.Contains(bytes.ToLower(part), text)
	})
}
