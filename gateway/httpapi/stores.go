package httpapi

import (
	"context"
	"encoding/json"
	"math"
	"strings"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

func getStore(ctx context.Context, c *call) (*client.StoreInfo, error) {
	return c.admin.Store(ctx, c.name("store"))
}

// mayPurge checks the permission first, because package client makes no call to purge a store that was
// never used.
func (c *call) mayPurge() error {
	if err := c.api.server.PermitStore(c.who, c.name("store")); err != nil {
		return c.refused(err)
	}
	return nil
}

type purgeCount struct {
	Messages uint64 `json:"messages"`
}

func purgeStore(ctx context.Context, c *call) (*purgeCount, error) {
	if err := c.mayPurge(); err != nil {
		return nil, err
	}
	n, err := c.admin.PurgeStore(ctx, c.name("store"), c.ID("until_id"))
	return &purgeCount{n}, err
}

type shownDurable struct {
	*client.DurableInfo
	verdict
	Rules    map[string]any `json:"rules,omitzero"`
	OwnRules map[string]any `json:"own_rules,omitempty"`
	TTL      time.Duration  `json:"ttl,omitempty"`
	Expires  time.Duration  `json:"expires,omitempty"`
}

func getDurable(ctx context.Context, c *call) (*shownDurable, error) {
	d, err := c.admin.Durable(ctx, c.name("store"), c.name("durable"))
	if err != nil {
		return nil, err
	}
	rules := rulesByKey(d.RulesText)
	delete(rules, "durable_ttl") // ttl has it
	return &shownDurable{d, verdictOn(d), rules, rulesByKey(d.OwnRules), d.TTL, d.Expires}, nil
}

// rulesByKey reads the rules that a leader has sent. It returns nil for "".
func rulesByKey(text string) (rules map[string]any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&rules) // it is a JSON object, or empty
	return rules
}

// rulesKind is a JSON object with rules, or a text with one. The leader judges it.
var rulesKind = httpjson.Kind{
	Parse:  httpjson.Matcher.Parse,
	Schema: httpjson.Schema{"type": []string{"object", "string"}, "additionalProperties": true, "description": "Rules of the realm definition, as JSON."},
}

type changedDurable struct {
	Matcher  string         `json:"matcher,omitempty"`
	Rules    map[string]any `json:"rules"`
	OwnRules map[string]any `json:"own_rules,omitempty"`
}

func changeDurable(ctx context.Context, c *call) (*changedDurable, error) {
	options := []client.SubscribeOption{client.Match(c.Text("matcher")), client.WithRulesText(c.Text("rules"))}
	if c.Flag("allow_delete") {
		options = append(options, client.AllowDelete())
	}
	d, err := c.client.ChangeDurable(ctx, c.name("endpoint"), c.name("durable"), options...)
	if err != nil {
		return nil, err
	}
	return &changedDurable{d.Matcher, rulesByKey(d.RulesText), rulesByKey(d.OwnRules)}, nil
}

func deleteDurable(ctx context.Context, c *call) (nothing, error) {
	return nothing{}, c.admin.DeleteDurable(ctx, c.name("store"), c.name("durable"))
}

func pauseDurable(ctx context.Context, c *call) (nothing, error) {
	return nothing{}, c.admin.PauseDurable(ctx, c.name("store"), c.name("durable"))
}

func resumeDurable(ctx context.Context, c *call) (nothing, error) {
	return nothing{}, c.admin.ResumeDurable(ctx, c.name("store"), c.name("durable"))
}

func purgeDurable(ctx context.Context, c *call) (*purgeCount, error) {
	if err := c.mayPurge(); err != nil {
		return nil, err
	}
	n, err := c.admin.PurgeDurable(ctx, c.name("store"), c.name("durable"), c.ID("until_id"))
	return &purgeCount{n}, err
}

type rewound struct {
	From *message.ID `json:"from_id"` // nil if no message is that recent
}

func rewindDurable(ctx context.Context, c *call) (*rewound, error) {
	starts := c.Starts()
	if c.Flag("earliest") {
		starts = append(starts, client.FromEarliest())
	}
	if len(starts) != 1 {
		return nil, httpjson.Invalid("give either from_id, from_time or earliest")
	}
	if c.ID("from_id") == 1 { // as the manual of 0.6 says
		starts[0] = client.FromEarliest()
	}
	id, err := c.admin.RewindDurable(ctx, c.name("store"), c.name("durable"), starts[0])
	if id == message.ID(math.MaxUint64) {
		return &rewound{}, err
	}
	return &rewound{&id}, err
}
