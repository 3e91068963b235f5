package rabbit

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/gateway/amqp"
)

// policy is a policy or an operator policy. Of each kind, only the one with the highest priority applies to a queue.
type policy struct {
	Name, VHost string
	Pattern     *string
	ApplyTo     string `json:"apply-to"`
	Priority    int
	Definition  any

	pattern     pattern
	values      map[string]any
	unsupported string // the first key that Perdure lacks
}

const (
	alternateExchange = "alternate-exchange"
	deadExchange      = "dead-letter-exchange"
	deadKey           = "dead-letter-routing-key"
	deadStrategy      = "dead-letter-strategy"
)

// The keys of policies. A queue has each as an argument with x- before it.
var (
	// limits: the lowest number of the argument, the policy and the operator policy counts.
	limits = []string{"message-ttl", "expires", "max-length", "max-length-bytes", "delivery-limit", "consumer-timeout"}
	texts  = []string{deadExchange, deadKey, deadStrategy, "overflow", alternateExchange}
	// idle keys only say how RabbitMQ stores or replicates a queue. Those of streams are here too, because the import names each stream.
	idle = []string{
		"ha-mode", "ha-params", "ha-sync-mode", "ha-sync-batch-size", "ha-promote-on-shutdown", "ha-promote-on-failure", "queue-mode", "queue-version",
		"queue-leader-locator", "queue-master-locator", "target-group-size", "initial-cluster-size", "max-in-memory-length", "max-in-memory-bytes",
		"max-age", "stream-max-segment-size-bytes", "stream-filter-size-bytes",
	}
	// foreign has the keys that make RabbitMQ pass over a whole policy for a type of queue.
	foreign = map[string][]string{
		"classic": {
			"max-age", "stream-max-segment-size-bytes", "initial-cluster-size", "delivery-limit", "dead-letter-strategy",
			"max-in-memory-length", "max-in-memory-bytes", "target-group-size",
		},
		"quorum": {
			"max-priority", "queue-mode", "ha-mode", "ha-params", "ha-sync-mode", "ha-promote-on-shutdown", "ha-promote-on-failure",
			"queue-master-locator", "max-age", "stream-max-segment-size-bytes", "initial-cluster-size",
		},
	}
	// targets has the types of queues, or "exchange", for each value of apply-to.
	targets = map[string][]string{
		"all": {"exchange", "classic", "quorum"}, "exchanges": {"exchange"}, "queues": {"classic", "quorum"},
		"classic_queues": {"classic"}, "quorum_queues": {"quorum"}, "streams": {},
	}
)

// prepare checks a policy. One that is malformed stops the import, because it may hide others.
func (p *policy) prepare() (err error) {
	if p.ApplyTo = cmp.Or(p.ApplyTo, "all"); targets[p.ApplyTo] == nil {
		return fmt.Errorf("apply-to is %q, and must be one of %q", p.ApplyTo, slices.Sorted(maps.Keys(targets)))
	}
	if p.Pattern == nil {
		return errors.New("it has no pattern")
	}
	if p.pattern, err = compile(*p.Pattern); err != nil {
		return fmt.Errorf("its pattern cannot be read: %w; write it in the syntax of RE2, or remove the policy from the file", err)
	}
	if p.values, err = table(p.Definition); err != nil {
		return fmt.Errorf("its definition %w", err)
	}
	for _, key := range slices.Sorted(maps.Keys(p.values)) {
		_, isNumber := p.values[key].(int64)
		text, isText := p.values[key].(string)
		switch {
		case slices.Contains(limits, key) && !isNumber:
			return fmt.Errorf("%s must be a whole number", key)
		case slices.Contains(texts, key) && !isText:
			return fmt.Errorf("%s must be a text", key)
		case key == "overflow" && text != "drop-head" && text != "reject-publish":
			p.unsupported = cmp.Or(p.unsupported, "overflow: "+text)
		case !slices.Contains(slices.Concat(limits, texts, idle), key):
			p.unsupported = cmp.Or(p.unsupported, key)
		}
	}
	return nil
}

// keys returns what the import takes from a policy, which may be nil.
func (p *policy) keys() map[string]any {
	if p == nil || p.unsupported != "" {
		return nil
	}
	return p.values
}

// choose returns the policy for a name, or nil. kind is "exchange", or the type of a queue.
func (h *Host) choose(list []*policy, name, kind string) (chosen *policy) {
	for _, p := range list {
		if chosen != nil && p.Priority < chosen.Priority {
			break
		}
		has := func(key string) bool { return p.values[key] != nil }
		if !slices.Contains(targets[p.ApplyTo], kind) || slices.ContainsFunc(foreign[kind], has) || !p.pattern.matches(name) {
			continue
		}
		if chosen == nil {
			chosen = p
		} else {
			h.Warnings = append(h.Warnings, fmt.Sprintf("the policies %q and %q have one priority and match the same names; "+
				"RabbitMQ may take either, and the import takes the first", chosen.Name, p.Name))
		}
	}
	return chosen
}

func (h *Host) applyToExchange(d *amqp.Definition) {
	if name := h.choose(h.policies, d.Name, "exchange").keys()[alternateExchange]; name != nil && d.Arguments[alternateExchange] == nil {
		d.Policy = map[string]any{alternateExchange: name}
	}
}

// applyToQueue sets d.Policy to the values that override the arguments.
func (h *Host) applyToQueue(d *amqp.Definition) {
	own, operator := h.choose(h.policies, d.Name, d.Type).keys(), h.choose(h.operators, d.Name, d.Type).keys()
	d.Policy = map[string]any{}
	set := func(key string, v any) {
		if v != nil && v != d.Arguments["x-"+key] {
			d.Policy["x-"+key] = v
		}
	}
	for _, key := range limits {
		if v := stricter(own[key], operator[key]); v != nil {
			set(key, stricter(v, d.Arguments["x-"+key]))
		}
	}
	if d.Arguments["x-overflow"] == nil || d.Type == "quorum" {
		set("overflow", cmp.Or(operator["overflow"], own["overflow"]))
	}
	if d.Arguments["x-"+deadExchange] == nil {
		set(deadExchange, own[deadExchange])
	}
	if d.Arguments["x-"+deadKey] == nil && (own[deadExchange] != nil || d.Arguments["x-"+deadExchange] != nil) {
		set(deadKey, own[deadKey])
	}
	if d.Arguments["x-"+deadStrategy] == nil {
		set(deadStrategy, own[deadStrategy])
	}
	if d.Type == "quorum" && h.defaultType == "quorum" { // so a program may go on declaring it without a type
		d.Policy["x-queue-type"] = "quorum"
	}
}

// stricter returns the lower of two limits. A negative one, or a missing one, is no limit.
func stricter(a, b any) any {
	x, hasX := a.(int64)
	y, hasY := b.(int64)
	switch {
	case hasX && hasY && (x < 0 || y < 0):
		return max(x, y)
	case hasX && hasY:
		return min(x, y)
	case hasY:
		return y
	}
	return a
}
