package httpapi

import (
	"context"
	"maps"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

type letterStores struct {
	Stores []string `json:"stores"`
}

func listLetterStores(_ context.Context, c *call) (*letterStores, error) {
	names := slices.Sorted(maps.Keys(c.api.server.Definition().LetterStores()))
	return &letterStores{httpjson.ListOf(names)}, nil
}

// letters returns the dead letters that the parameters select.
func (c *call) letters() client.Letters {
	return client.Letters{
		Store: c.Text("origin_store"), Durable: c.Text("durable"), Reason: c.Text("reason"), Matcher: c.Text("matcher"),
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

type letterPage struct {
	httpjson.Verbatim
	Letters []httpjson.Encoded[shownLetter] `json:"letters"`
	Next    message.ID                      `json:"next,string,omitempty"`
}

func listLetters(ctx context.Context, c *call) (*letterPage, error) {
	p, which := httpjson.NewPage[shownLetter](c.Limit()), c.letters()
	which.Content = true
	for l, err := range c.admin.DeadLetters(ctx, c.name("store"), which) {
		if err != nil {
			return nil, err
		}
		if p.Full() {
			return &letterPage{Letters: p.Items, Next: l.ID}, nil
		}
		shown := shownLetter{ID: l.ID, OriginID: l.OriginID, DeadLetter: l}
		if l.Message != nil {
			shown.Content = new(c.Show(l.Message))
		}
		if err := p.Add(shown); err != nil {
			return nil, err
		}
	}
	return &letterPage{Letters: p.Items}, nil
}

// letterCount says how many dead letters a request has moved or deleted, or a dry run has counted.
type letterCount struct {
	Letters uint64              `json:"letters"`
	Lost    []client.LostOrigin `json:"lost,omitempty"`     // of a redrive
	Until   message.ID          `json:"until_id,omitempty"` // of a dry run
}

// countLetters answers a dry run.
func countLetters(ctx context.Context, c *call) (*letterCount, error) {
	counted := new(letterCount)
	for l, err := range c.admin.DeadLetters(ctx, c.name("store"), c.letters()) {
		if err != nil {
			return nil, err
		}
		counted.Letters, counted.Until = counted.Letters+1, l.ID
	}
	return counted, nil
}

func redriveLetters(ctx context.Context, c *call) (*letterCount, error) {
	if c.Flag("dry_run") {
		return countLetters(ctx, c)
	}
	moved, err := c.admin.RedriveDeadLetters(ctx, c.name("store"), c.letters(), c.Text("endpoint"))
	result := &letterCount{Letters: moved.Letters, Lost: moved.Lost}
	if err != nil {
		return nil, after(err, result, moved.Letters > 0)
	}
	return result, nil
}

func purgeLetters(ctx context.Context, c *call) (*letterCount, error) {
	if c.Flag("dry_run") {
		return countLetters(ctx, c)
	}
	n, err := c.admin.PurgeDeadLetters(ctx, c.name("store"), c.letters())
	if err != nil {
		return nil, after(err, &letterCount{Letters: n}, n > 0)
	}
	return &letterCount{Letters: n}, nil
}
