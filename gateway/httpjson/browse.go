package httpjson

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// Page collects messages or dead letters, up to the limit and to MaxPage.
type Page struct {
	Limit   int
	items   []json.RawMessage
	bytes   int
	lineage uint64 // of the messages' store
}

// Full reports whether the page takes no more.
func (p *Page) Full() bool { return len(p.items) >= p.Limit || p.bytes >= MaxPage }

// Add adds an item, which writes its ids as strings itself.
func (p *Page) Add(item any) error {
	text, err := json.Marshal(item)
	p.items, p.bytes = append(p.items, text), p.bytes+len(text)
	return err
}

// Answer returns the page. next is the id with which the next page begins, or 0 after the last page.
func (p *Page) Answer(key string, next message.ID) any {
	answer := map[string]any{key: ListOf(p.items)}
	if next != 0 {
		answer["next"] = IDText(next)
	}
	if p.lineage != 0 {
		answer["lineage"] = LineageText(p.lineage)
	}
	return Verbatim{answer}
}

// storedMessage is a message of a page.
type storedMessage struct {
	ID    message.ID `json:"id,string"`
	Store string     `json:"store"`
	Stamp time.Time  `json:"stamp"`
	Count int        `json:"count"`
	Content
}

// BrowseParams are the parameters of Browse.
const BrowseParams = "durable free matcher text newest_first from_id until_id from_time stale limit max_body fields"

// Browse answers a request for a page of messages.
func (p Params) Browse(ctx context.Context, c *client.Client, endpoint string) (any, error) {
	page, text := &Page{Limit: p.Limit()}, bytes.ToLower([]byte(p.Text("text")))
	searched, next := 0, message.ID(0)
	if p.Has("until_id") && !p.Flag("newest_first") {
		return nil, Invalid("the parameter until_id needs newest_first=true")
	}
	for stored, err := range c.Browse(ctx, endpoint, p.browseOptions()...) {
		switch {
		case err != nil && next != 0 && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return page.Answer("messages", next), nil // the caller continues the search
		case err != nil:
			return nil, err
		case page.Full() || searched == MaxSearched:
			return page.Answer("messages", stored.ID()), nil
		}
		m, err := stored.Message()
		if err == nil && contains(&m, text) {
			err = page.Add(storedMessage{stored.ID(), stored.Store(), stored.Stamp().UTC(), stored.DeliveryCount(), p.Show(&m)})
		}
		if err != nil {
			return nil, Failuref("CORRUPT", "message %v cannot be read: %s", stored.ID(), Plain(err))
		}
		searched, next, page.lineage = searched+1, stored.ID()+1, stored.Version().Lineage
		if p.Flag("newest_first") {
			next = stored.ID() - 1
		}
	}
	return page.Answer("messages", 0), nil
}

func (p Params) browseOptions() []client.BrowseOption {
	most := p.Limit()
	if p.Text("text") != "" {
		most = MaxSearched
	}
	// One more message shows where the next page begins.
	options := []client.BrowseOption{client.Limit(most + 1), client.OfDurable(p.Text("durable")), client.Stale(Value[time.Duration](p, "stale"))}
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
	})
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
