package httpapi

import (
	"context"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

func listLetterStores(_ context.Context, c *call) (any, error) {
	var names []string
	for _, cluster := range c.api.server.Definition().Clusters {
		for _, store := range cluster.Stores {
			for _, d := range store.Durables {
				names = append(names, d.DeadLetter)
			}
			for _, t := range store.Templates {
				names = append(names, t.DeadLetter)
			}
		}
	}
	slices.Sort(names)
	return object{"stores": httpjson.ListOf(slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" }))}, nil
}

// letters returns the dead letters that the parameters select.
func (c *call) letters() client.Letters {
	return client.Letters{
		Store: c.Text("origin_store"), Durable: c.Text("durable"), Matcher: c.Text("matcher"),
		IDs: httpjson.Value[[]message.ID](c.Params, "ids"), From: c.ID("from_id"), Until: c.ID("until_id"),
		Progress: func(letters uint64) { c.lines.set(progress{Messages: letters}) },
	}
}

// shownLetter is a dead letter of a page.
type shownLetter struct {
	ID       message.ID `json:"id,string"`
	OriginID message.ID `json:"origin_id,string"`
	client.DeadLetter
	Content *httpjson.Content `json:"message,omitempty"`
}

func listLetters(ctx context.Context, c *call) (any, error) {
	p, which := &httpjson.Page{Limit: c.Limit()}, c.letters()
	which.Content = true
	for l, err := range c.admin.DeadLetters(ctx, c.name("store"), which) {
		if err != nil {
			return nil, err
		}
		if p.Full() {
			return p.Answer("letters", l.ID), nil
		}
		shown := shownLetter{ID: l.ID, OriginID: l.OriginID, DeadLetter: l}
		if l.Message != nil {
			shown.Content = new(c.Show(l.Message))
		}
		if err := p.Add(shown); err != nil {
			return nil, err
		}
	}
	return p.Answer("letters", 0), nil
}

// countLetters answers a dry run.
func countLetters(ctx context.Context, c *call) (any, error) {
	var counted struct {
		Letters uint64     `json:"letters"`
		Until   message.ID `json:"until_id,omitempty"`
	}
	for l, err := range c.admin.DeadLetters(ctx, c.name("store"), c.letters()) {
		if err != nil {
			return nil, err
		}
		counted.Letters, counted.Until = counted.Letters+1, l.ID
	}
	return counted, nil
}

func redriveLetters(ctx context.Context, c *call) (any, error) {
	if c.Flag("dry_run") {
		return countLetters(ctx, c)
	}
	moved, err := c.admin.RedriveDeadLetters(ctx, c.name("store"), c.letters(), c.Text("endpoint"))
	if err != nil {
		return nil, after(err, moved, moved.Letters > 0)
	}
	return moved, nil
}

func purgeLetters(ctx context.Context, c *call) (any, error) {
	if c.Flag("dry_run") {
		return countLetters(ctx, c)
	}
	n, err := c.admin.PurgeDeadLetters(ctx, c.name("store"), c.letters())
	if err != nil {
		return nil, after(err, object{"letters": n}, n > 0)
	}
	return object{"letters": n}, nil
}
