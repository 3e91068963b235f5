package dataapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

// A joined request carries independent publishes. Each is a transaction of its own, so it has the key, the result and
// the error that it would have alone. A caller may therefore repeat any of them alone, or in other company.

// partParams are those of one publish.
const partParams = "messages! delay idempotency_key"

var partKinds = map[string]httpjson.Kind{"messages": messageList, "delay": httpjson.Duration(maxDelay), "idempotency_key": {
	Schema: httpjson.Schema{"type": "string", "minLength": 1, "maxLength": client.MaxPublishKeyLen}, Parse: httpjson.ParseText,
}}

// part is an entry of the parameter publishes. An invalid one fails only itself.
type part struct {
	httpjson.Params
	invalid error
}

var partKind = httpjson.Kind{Schema: httpjson.ObjectSchema(partParams, partKinds), Parse: func(raw json.RawMessage) (any, error) {
	given, err := httpjson.Members(raw)
	if err != nil {
		return nil, fmt.Errorf("it is not a JSON object: %w", err)
	}
	dropUnset(given)
	p, err := given.Parse("a publish", partParams, partKinds)
	return part{p, err}, nil
}}

func (p part) messages() []*message.Message {
	return httpjson.Value[[]*message.Message](p.Params, "messages")
}

type joined struct {
	Results []partResult `json:"results"`
}

// partResult has one of its members.
type partResult struct {
	Published *published        `json:"published,omitempty"`
	Error     *httpjson.Failure `json:"error,omitempty"`
}

func publishJoined(ctx context.Context, c *call) (any, error) {
	return c.publishJoined(ctx, c.endpoint, (*client.Tx).Publish)
}

func publishJoinedTo(ctx context.Context, c *call) (any, error) {
	return c.publishJoined(ctx, c.name("subject"), (*client.Tx).PublishTo)
}

func (c *call) publishJoined(ctx context.Context, to string, add addMessages) (any, error) {
	if c.r.Header["Idempotency-Key"] != nil { // a caller who relies on it would store its messages twice
		return nil, httpjson.Invalid("this route takes no header Idempotency-Key; give each publish its idempotency_key")
	}
	parts, count := httpjson.Value[[]part](c.Params, "publishes"), 0
	for _, p := range parts {
		count += len(p.messages())
	}
	if count > httpjson.MaxLimit {
		return nil, httpjson.Invalid("the publishes have more than %d messages together; send several requests", httpjson.MaxLimit)
	}
	workers := min(len(parts), client.MaxWindowBatches) // no more are on their way at once
	if err := c.hold(int64(workers) * partBytes); err != nil {
		return nil, err
	}
	results, errs := make([]partResult, len(parts)), make([]error, len(parts))
	var next atomic.Int64
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			late := false
			for i := next.Add(1) - 1; i < int64(len(parts)); i = next.Add(1) - 1 {
				if late && parts[i].invalid == nil {
					errs[i] = httpjson.Failuref("TIMEOUT", "the publish was not tried, because others have used up the time of the request; try again")
					continue
				}
				results[i].Published, errs[i] = c.publishPart(ctx, parts[i], to, add)
				// The client has retried for the time of the request. Another such wait would outlast the caller.
				late = late || errs[i] != nil && unserved(httpjson.Describe(errs[i])) && time.Since(c.began) >= retryDurations[0]
			}
		})
	}
	running.Wait()
	for i, err := range errs {
		if err != nil {
			results[i] = partResult{Error: c.failure(err)}
		}
	}
	// Callers and balancers leave a server by the status of its answer.
	served := slices.ContainsFunc(results, func(r partResult) bool { return r.Error == nil || !unserved(r.Error) })
	for i, r := range results {
		if r.Error != nil && (served || i > 0) { // finish counts the error of the request
			c.countRefusal(r.Error, errs[i])
		}
	}
	if !served {
		return nil, errs[0]
	}
	return joined{results}, nil
}

// unserved reports whether a publish has failed for a temporary reason that may not hold at another server.
func unserved(f *httpjson.Failure) bool {
	return f.Retryable && f.Outcome == httpjson.NotDone && f.Reason != "STORE_FULL"
}

// publishPart does not wait for room, because the answers of the other parts would wait with it.
func (c *call) publishPart(ctx context.Context, p part, to string, add addMessages) (_ *published, err error) {
	defer c.survive(&err)
	if p.invalid != nil {
		return nil, p.invalid
	}
	if err := postpone(p.Params, p.messages()); err != nil {
		return nil, err
	}
	tx := c.client.Tx()
	if p.Has("idempotency_key") {
		tx = c.client.TxOnce(p.Text("idempotency_key"))
	}
	return commitPublish(ctx, add(tx.NoWait(), to, p.messages()...))
}
