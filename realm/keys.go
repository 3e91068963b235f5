package realm

import (
	"fmt"
	"strings"
	"time"
)

// ruleKey is a key of durables and templates that is one of their Rules.
type ruleKey struct {
	key  string
	read func(decoder, *Rules) func(*node, string)
	text func(*Rules) string // as in a document; "" if the rule is not set
}

// ruleKeys are in the order of the document.
var ruleKeys = []ruleKey{
	{"key", func(d decoder, r *Rules) func(*node, string) { return d.text(&r.Key) }, func(r *Rules) string { return quoted(r.Key) }},
	{"key_order", func(d decoder, r *Rules) func(*node, string) { return d.truth(&r.KeyOrder) }, func(r *Rules) string { return truth(r.KeyOrder) }},
	{"message_ttl", func(d decoder, r *Rules) func(*node, string) { return d.duration(&r.MessageTTL) }, func(r *Rules) string { return limit(int64(r.MessageTTL), duration) }},
	{"message_limit", func(d decoder, r *Rules) func(*node, string) { return d.count(&r.MessageLimit) }, func(r *Rules) string { return limit(r.MessageLimit, decimal) }},
	{"byte_limit", func(d decoder, r *Rules) func(*node, string) { return d.size(&r.ByteLimit, 0) }, func(r *Rules) string { return limit(r.ByteLimit, FormatSize) }},
	{"discard", decoder.discard, discardText},
	{"max_deliveries", func(d decoder, r *Rules) func(*node, string) { return d.number(&r.MaxDeliveries, 1, maxTries) }, func(r *Rules) string { return limit(int64(r.MaxDeliveries), decimal) }},
	{"dead_letter", func(d decoder, r *Rules) func(*node, string) { return d.text(&r.DeadLetter) }, func(r *Rules) string { return quoted(r.DeadLetter) }},
	{"discard_failed", func(d decoder, r *Rules) func(*node, string) { return d.truth(&r.DiscardFailed) }, func(r *Rules) string { return truth(r.DiscardFailed) }},
	{"backoff", decoder.backoff, backoffText},
	{"ack_timeout", func(d decoder, r *Rules) func(*node, string) { return d.duration(&r.AckTimeout) }, func(r *Rules) string { return limit(int64(r.AckTimeout), duration) }},
	{"redelivery", decoder.redelivery, redeliveryText},
	{"group_lease", func(d decoder, r *Rules) func(*node, string) { return d.duration(&r.GroupLease) }, func(r *Rules) string { return limit(int64(r.GroupLease), duration) }},
	{durableTTL, func(d decoder, r *Rules) func(*node, string) { return d.duration(&r.DurableTTL) }, func(r *Rules) string { return limit(int64(r.DurableTTL), duration) }},
}

// durableTTL is the rule that only templates have.
const durableTTL = "durable_ttl"

func duration(n int64) string { return time.Duration(n).String() }

func quoted(s string) string {
	if s == "" {
		return ""
	}
	return quote(s)
}

func truth(is bool) string {
	if is {
		return "true"
	}
	return ""
}

// discardWords are in the order of the values from 1 on.
var discardWords = []string{"oldest", "newest"}

func (d decoder) discard(r *Rules) func(*node, string) {
	return func(n *node, path string) {
		var which uint8
		choice(d, &which, discardWords)(n, path)
		r.DiscardNewest = which == 2
	}
}

func discardText(r *Rules) string {
	if r.DiscardNewest {
		return discardWords[1]
	}
	return ""
}

func (d decoder) redelivery(r *Rules) func(*node, string) {
	return func(n *node, path string) {
		var which uint8
		choice(d, &which, redeliveryWords)(n, path)
		r.Redelivery = Redelivery(max(which, 1) - 1)
	}
}

func redeliveryText(r *Rules) string {
	if r.Redelivery == RedeliverToAny {
		return ""
	}
	return r.Redelivery.String()
}

func (d decoder) backoff(r *Rules) func(*node, string) {
	return func(n *node, path string) {
		d.sequence(n, path, func(n *node, path string) {
			var wait time.Duration
			d.duration(&wait)(n, path)
			r.Backoff = append(r.Backoff, wait)
		})
	}
}

func backoffText(r *Rules) string {
	if len(r.Backoff) == 0 {
		return ""
	}
	texts := make([]string, len(r.Backoff))
	for i, wait := range r.Backoff {
		texts[i] = wait.String()
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// withRules appends to the fields of a durable or template those of its rules.
func (d decoder) withRules(r *Rules, template bool, fields ...field) []field {
	for _, k := range ruleKeys {
		if template || k.key != durableTTL {
			fields = append(fields, field{k.key, k.read(d, r)})
		}
	}
	return fields
}

// text returns the rules as a part of a mapping in a document.
func (r *Rules) text() string {
	var b strings.Builder
	for _, k := range ruleKeys {
		if text := k.text(r); text != "" {
			b.WriteString(", " + k.key + ": " + text)
		}
	}
	return b.String()
}

func (d decoder) retention(r *Retention) func(*node, string) {
	return func(n *node, path string) {
		d.mapping(n, path,
			field{"time", d.duration(&r.Time)},
			field{"bytes", d.size(&r.Bytes, 0)},
			field{"messages", d.count(&r.Messages)},
		)
	}
}

// String is empty if the store keeps only what a durable wants.
func (r Retention) String() string {
	var parts []string
	add := func(key, text string) {
		if text != "" {
			parts = append(parts, key+": "+text)
		}
	}
	add("time", limit(int64(r.Time), duration))
	add("bytes", limit(r.Bytes, FormatSize))
	add("messages", limit(r.Messages, decimal))
	if len(parts) == 0 {
		return ""
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// laterRules returns where a definition has rules, a retention, or a type or built-in template that
// came with them.
func laterRules(r *Realm) (paths []string) {
	add := func(path string, used bool) {
		if used {
			paths = append(paths, path)
		}
	}
	of := func(path string, kind Kind, rules *Rules) {
		add(join(path, "type"), kind > Shared)
		for _, k := range ruleKeys {
			at := path + "." + k.key
			add(at, k.text(rules) != "" || r.source.has(at))
		}
	}
	for i := range r.Clusters {
		for j := range r.Clusters[i].Stores {
			s, path := &r.Clusters[i].Stores[j], fmt.Sprintf("clusters[%d].stores[%d]", i, j)
			add(join(path, "retention"), s.Retention.Any())
			for k := range s.Durables {
				of(fmt.Sprintf("%s.durables[%d]", path, k), s.Durables[k].Kind, &s.Durables[k].Rules)
			}
			for k := range s.Templates {
				of(fmt.Sprintf("%s.templates[%d]", path, k), s.Templates[k].Kind, &s.Templates[k].Rules)
			}
		}
	}
	stores := indexStores(r)
	for i := range r.Endpoints {
		e := &r.Endpoints[i]
		for j, name := range e.Templates {
			if laterTemplate(name) {
				_, own := stores[e.Store].templates[name]
				add(fmt.Sprintf("endpoints[%d].templates[%d]", i, j), !own)
			}
		}
	}
	return paths
}
