package dataapi

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

var durableKinds = map[string]client.Kind{"shared": client.KindShared, "last-value": client.KindLastValue, "map": client.KindMap}

// described is a durable after a request has created, found or changed it.
type described struct {
	Matcher  json.RawMessage `json:"matcher,omitempty" types:"object"`
	Rules    json.RawMessage `json:"rules,omitempty" types:"object"`
	Warnings []string        `json:"warnings,omitempty"`
}

func (d *described) set(info *client.DurableInfo) {
	if info != nil {
		d.Matcher, d.Rules = json.RawMessage(info.Matcher), json.RawMessage(info.RulesText)
	}
}

type created struct {
	Created bool `json:"created"`
	described
}

func createDurable(ctx context.Context, c *call) (any, error) {
	return c.ensureDurable(ctx)
}

type createdAt struct {
	Created  bool   `json:"created"`
	Endpoint string `json:"endpoint"`
	described
}

// subscribeTo creates a durable at the endpoint of its subjects. Its client is new, and so knows no outdated endpoint.
func subscribeTo(ctx context.Context, c *call) (_ any, err error) {
	if c.endpoint, err = c.own.EndpointOf(ctx, httpjson.Value[[]string](c.Params, "subjects")...); err != nil {
		return nil, err
	}
	answer, err := c.ensureDurable(ctx)
	return createdAt{answer.Created, c.endpoint, answer.described}, err
}

func (c *call) ensureDurable(ctx context.Context) (answer created, err error) {
	start, err := startOf(httpjson.ValueOr(c.Params, "from", "new"))
	if err != nil {
		return answer, err
	}
	options := append(c.changeable(&answer.described), durableKinds[c.Text("kind")], start)
	var info *client.DurableInfo
	info, answer.Created, err = c.own.Admin().DeclareDurable(ctx, c.endpoint, c.name("durable"), options...)
	if answer.set(info); err == nil && !answer.Created && httpjson.TagsOf(c.r, "If-None-Match").Any() {
		err = httpjson.Unmet("If-None-Match does not hold, because endpoint %s has a durable %q", c.endpoint, c.name("durable"))
	}
	return answer, err
}

// changeable returns the options for the matcher, the subjects and the rules of a request. Their warnings go to the answer.
func (c *call) changeable(answer *described) []client.SubscribeOption {
	warn := client.OnWarning(func(text string) { answer.Warnings = append(answer.Warnings, text) })
	options := []client.SubscribeOption{client.Match(c.Text("matcher")), client.WithRulesText(c.Text("rules")), warn}
	if c.Has("subjects") {
		options = append(options, client.Subjects(httpjson.Value[[]string](c.Params, "subjects")...))
	}
	return options
}

type changed struct {
	described
	Pending uint64   `json:"pending"`
	Levels  []uint64 `json:"levels,omitempty"`
}

func changeDurable(ctx context.Context, c *call) (any, error) {
	var answer changed
	options := c.changeable(&answer.described)
	if c.Flag("allow_delete") {
		options = append(options, client.AllowDelete())
	}
	info, err := c.own.ChangeDurable(ctx, c.endpoint, c.name("durable"), options...)
	if err != nil {
		return nil, err
	}
	answer.set(info)
	answer.Pending, answer.Levels = info.Pending, info.Levels
	return answer, nil
}

// startOf returns where a new durable begins.
func startOf(from string) (client.SubscribeOption, error) {
	switch from {
	case "new":
		return client.FromNew(), nil
	case "earliest":
		return client.FromEarliest(), nil
	}
	raw := message.AppendText(nil, from)
	if id, err := httpjson.ParseID(raw); err == nil {
		return client.FromID(id.(message.ID)), nil
	}
	switch at, err := httpjson.ParseTime(raw); {
	case errors.Is(err, httpjson.ErrLostPlus):
		return nil, httpjson.Invalid("parameter from: %v", err)
	case err != nil || from == "0":
		return nil, httpjson.Invalid("parameter from: %.40q is not new, earliest, the id of a message, or a time with an offset, such as 2026-03-04T10:00:00Z", from)
	case at.(time.Time).After(time.Unix(0, 0)):
		return client.FromTime(at.(time.Time)), nil
	}
	return client.FromEarliest(), nil
}

func deleteDurable(ctx context.Context, c *call) (any, error) {
	key, err := httpjson.IdempotencyKey(c.r)
	switch {
	case err != nil:
		return nil, err
	case key == "":
		return done{}, c.own.Admin().Unsubscribe(ctx, c.endpoint, c.name("durable"))
	}
	return done{}, c.own.Admin().UnsubscribeOnce(ctx, key, c.endpoint, c.name("durable"))
}
