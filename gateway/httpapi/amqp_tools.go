package httpapi

import (
	"context"
	"encoding/base64"
	"encoding/json"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

const (
	browseQueueParams = "vhost queue! free text newest_first from_id until_id from_time limit max_body fields"
	publishAMQPParams = "vhost exchange routing_key body body_base64 properties headers dry_run"
	moveParams        = "vhost queue! to ids text died_in count until_id lineage dry_run"
)

var objectKind = httpjson.Kind{
	Parse:  func(raw json.RawMessage) (any, error) { return amqptool.ParseObject(httpjson.Literal(raw)) },
	Schema: httpjson.Schema{"type": []string{"object", "string"}, "additionalProperties": true, "description": "An object, or a string with its JSON."},
}

func (c *call) virtualHost() (realm.VirtualHost, error) {
	return amqptool.FindHost(c.api.server.Definition(), c.Text("vhost"))
}

func browseQueue(ctx context.Context, c *call) (*httpjson.Browsed, error) {
	endpoint, durable, err := amqptool.FindQueue(ctx, c.client, c.Text("vhost"), c.Text("queue"))
	if err != nil {
		return nil, err
	}
	return c.BrowseQueue(ctx, c.client, endpoint, durable)
}

func publishAMQP(ctx context.Context, c *call) (*amqptool.Published, error) {
	v, err := c.virtualHost()
	if err != nil {
		return nil, err
	}
	body := []byte(c.Text("body"))
	if c.Has("body_base64") {
		body, err = base64.StdEncoding.DecodeString(c.Text("body_base64"))
		if err != nil || c.Has("body") {
			return nil, httpjson.Invalid("give either body as a text, or body_base64 in Base64")
		}
	}
	return amqptool.Publish(ctx, c.client, v, amqptool.Publishing{
		Exchange: c.Text("exchange"), RoutingKey: c.Text("routing_key"), Body: body, DryRun: c.Flag("dry_run"),
		Properties: httpjson.Value[map[string]any](c.Params, "properties"), Headers: httpjson.Value[map[string]any](c.Params, "headers"),
	})
}

type movedMessages struct {
	amqptool.Moved
	LineageText string `json:"lineage,omitempty"`
}

func moveMessages(ctx context.Context, c *call) (*movedMessages, error) {
	v, err := c.virtualHost()
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"to", "text", "died_in"} {
		if c.Has(name) && c.Text(name) == "" { // a script with an unset variable would move all messages
			return nil, httpjson.Invalid("the parameter %s is empty; give it a value, or leave it out", name)
		}
	}
	moved, err := amqptool.Move(ctx, c.client, v, amqptool.Moving{
		From: c.Text("queue"), To: c.Text("to"), IDs: httpjson.Value[[]message.ID](c.Params, "ids"), Search: c.Text("text"), DiedIn: c.Text("died_in"),
		Count: uint64(httpjson.Value[int](c.Params, "count")), Until: c.ID("until_id"), Lineage: httpjson.Value[uint64](c.Params, "lineage"),
		DryRun: c.Flag("dry_run"), Progress: func(n uint64) { c.lines.set(progress{Messages: n}) },
	})
	result := &movedMessages{Moved: *moved}
	if moved.Lineage != 0 {
		result.LineageText = httpjson.LineageText(moved.Lineage)
	}
	if err != nil {
		return nil, after(err, result, moved.Messages > 0 && !moved.DryRun)
	}
	return result, nil
}

type definitionsFile struct {
	httpjson.Verbatim
	amqptool.Definitions
}

func exportDefinitions(ctx context.Context, c *call) (*definitionsFile, error) {
	d, err := amqptool.Export(ctx, c.client, c.api.server.Definition(), c.Text("vhost"))
	if err != nil {
		return nil, err
	}
	return &definitionsFile{Definitions: *d}, nil
}

// deleteQueue takes the name of the durable, so it spares a new queue that has taken the name meanwhile.
func deleteQueue(ctx context.Context, c *call) (nothing, error) {
	if !amqptool.IsDurableOfQueue(c.Text("stored_as")) {
		return nothing{}, httpjson.Invalid("stored_as is not the durable of a queue; take it from GET /amqp/queues")
	}
	v, err := c.virtualHost()
	if err != nil {
		return nothing{}, err
	}
	return nothing{}, amqp.DeleteQueue(ctx, c.client, v.Name, c.Text("stored_as"))
}
