package realm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// The rules of a template lie under those of a listed durable that names it, and under those that a program gives.

// AllRules stands for the keys of all rules, in Template.OwnRules.
const AllRules = "all"

// RuleKeys returns the keys of all rules.
func RuleKeys() []string { return ruleKeys.names() }

// over returns r with the rules of a template for which it has no value, except those that are off. It leaves out the
// template's rules that have lost the rule that they need.
func (r *Rules) over(t Rules, kind Kind, off []string) Rules {
	if r.DeadLetter != "" || r.DiscardFailed {
		t.DeadLetter, t.DiscardFailed = "", false
	}
	out := *r
	for _, k := range ruleKeys {
		if k.write(r) == "" && !slices.Contains(off, k.name) {
			k.take(&out, &t)
		}
	}
	if !out.KeyOrder && !kind.Current() {
		out.Key = r.Key
	}
	if !out.Limited() {
		takeDiscard(&out, r)
	}
	if out.DeadLetter == "" {
		out.DeadLetterExpired, out.DeadLetterDiscarded = r.DeadLetterExpired, r.DeadLetterDiscarded
	}
	if out.Redelivery != RedeliverAfterLease {
		out.GroupLease = r.GroupLease
	}
	return out
}

// offValues has the rules that a document can switch off, each with the value for that.
var offValues = map[string]string{
	"key_order": "false", "message_limit": "0", "byte_limit": "0", "discard": discardWords[0], "spare_held": "false", "dead_letter_expired": "false",
	"dead_letter_discarded": "false", "discard_failed": "false", "backoff": "[]", "redelivery": redeliveryWords[0],
}

// durable reads durableKeys, and notes which rules of its template the durable switches off.
func (d decoder) durable(x *Durable) reader {
	return func(n *node, path string) {
		if durableKeys.read(d, x)(n, path); x.Template == "" {
			return
		}
		for _, k := range ruleKeys {
			if offValues[k.name] != "" && k.write(&x.Rules) == "" && d.source.has(join(path, k.name)) {
				x.Off = append(x.Off, k.name)
			}
		}
	}
}

// durableText writes a durable in one line.
func durableText(d *Durable) string {
	entries := durableKeys.entries(d)
	for _, k := range ruleKeys {
		if slices.Contains(d.Off, k.name) && offValues[k.name] != "" && k.write(&d.Rules) == "" {
			entries = append(entries, k.name+": "+offValues[k.name])
		}
	}
	return "{" + strings.Join(entries, ", ") + "}"
}

// Allows reports whether a program may give a rule to a durable of the template.
func (t *Template) Allows(key string) bool {
	return slices.Contains(t.OwnRules, key) || slices.Contains(t.OwnRules, AllRules)
}

// neverFits is unfit for a rule whose companions are not known yet.
func neverFits(key string, kind Kind) string { return unfit(key, kind, &Rules{KeyOrder: true}) }

// ownRules checks what a template allows to programs.
func (c checker) ownRules(path string, t *Template) {
	if len(t.OwnRules)+len(t.DeadLetterStores) == 0 || !known(uint8(t.Kind), kindWords) {
		return
	}
	keys := append(ruleKeys.names(), AllRules)
	for i, key := range t.OwnRules {
		at := fmt.Sprintf("%s.own_rules[%d]", path, i)
		if !slices.Contains(keys, key) {
			c.errorf(at, "there is no rule %q; %s", key, didYouMean(key, "rules", keys))
		} else if advice := neverFits(key, t.Kind); advice != "" {
			c.errorf(at, "%s is not for type %s; %s", key, t.Kind, advice)
		}
	}
	switch at := join(path, "dead_letter_stores"); {
	case len(t.DeadLetterStores) == 0:
	case t.Kind.Current():
		c.errorf(at, "is not for type %s; %s", t.Kind, neverFits("dead_letter", t.Kind))
	case !t.Allows("dead_letter"):
		c.errorf(at, "has no effect, because programs may not give dead_letter; add it to own_rules, or remove the key")
	}
}

// With returns the rules in force for a durable of the template that has rules of its own.
func (t *Template) With(own Rules) Rules { return own.over(t.Rules, t.Kind, nil) }

// Own reads the rules that a program gives to a durable of the template, as [ParseRules] does. It checks that the template
// allows them, and that they fit its kind and its rules. The result has only what the text gives; see [Template.With].
// The error is a *Problems.
func (t *Template) Own(text string) (own Rules, err error) {
	c := checker{readRules(text, &own)}
	if c.errors > 0 {
		return c.settleRules(own)
	}
	for _, k := range ruleKeys {
		switch at, set := join(rulesPath, k.name), k.write(&t.Rules); {
		case !c.source.has(at):
		case k.write(&own) != "":
			if advice := neverFits(k.name, t.Kind); advice != "" {
				c.errorf(at, "is not for type %s; %s", t.Kind, advice)
			} else if !t.Allows(k.name) {
				c.errorf(at, "is not allowed by template %q; %s", t.Name, t.allowed())
			}
		case k.name == "discard" && t.DiscardRefuse && t.Allows(k.name): // discard: oldest names a deletion, so the program may choose it
		case set != "" && (k.name != "discard_failed" || own.DeadLetter == "") && (k.name != "dead_letter" || !own.DiscardFailed):
			c.errorf(at, "would switch off %s: %s of template %q, and a program cannot do that; leave it out, or use another template", k.name, set, t.Name)
		default:
			delete(c.source.at, at) // it says what holds anyway
		}
	}
	c.bounds(t, &own)
	c.ownLetters(t, &own)
	if c.errors == 0 {
		all := t.With(own)
		c.rules(rulesPath, t.Kind, &all)
	}
	return c.settleRules(own)
}

// allowed returns advice for a rule that the template does not allow.
func (t *Template) allowed() string {
	return "leave it out, or add it to the template's own_rules, which has " + cmp.Or(list(t.OwnRules), "none")
}

// bounds checks that own rules stay within the limits of their template.
func (c checker) bounds(t *Template, own *Rules) {
	duration := func(n int64) string { return usertext.Duration(time.Duration(n)) }
	for _, b := range []struct {
		key         string
		value, most int64
		text        func(int64) string
	}{
		{"priorities", int64(own.Priorities), int64(t.Priorities), plain[int64]},
		{"message_ttl", int64(own.MessageTTL), int64(t.MessageTTL), duration},
		{"message_limit", own.MessageLimit, t.MessageLimit, plain[int64]},
		{"byte_limit", own.ByteLimit, t.ByteLimit, FormatSize},
		{"max_deliveries", int64(own.MaxDeliveries), int64(t.MaxDeliveries), plain[int64]},
		{"ack_timeout", int64(own.AckTimeout), int64(t.AckTimeout), duration},
		{durableTTL, int64(own.DurableTTL), int64(t.DurableTTL), duration},
	} {
		if b.most != 0 && b.value > b.most {
			c.errorf(join(rulesPath, b.key), "is %s, above the limit of template %q; use at most %s", b.text(b.value), t.Name, b.text(b.most))
		}
	}
}

// ownLetters checks where own rules send failed messages.
func (c checker) ownLetters(t *Template, own *Rules) {
	stores := t.DeadLetterStores
	if t.DeadLetter != "" {
		stores = append([]string{t.DeadLetter}, stores...)
	}
	switch at := join(rulesPath, "dead_letter"); {
	case own.DeadLetter == "" || slices.Contains(stores, own.DeadLetter):
	case len(stores) == 0:
		c.errorf(at, "template %q names no store for dead letters; leave it out for the built-in store, or use perdure realm edit "+
			"to give the endpoint a template such as {name: workers, type: %s, own_rules: all, dead_letter_stores: [%s]}", t.Name, t.Kind, quote(own.DeadLetter))
	default:
		c.errorf(at, "template %q does not allow store %q; %s", t.Name, own.DeadLetter, didYouMean(own.DeadLetter, "its stores for dead letters", stores))
	}
	if own.DiscardFailed && (t.DeadLetterExpired || t.DeadLetterDiscarded) {
		c.errorf(join(rulesPath, "discard_failed"), "would end the dead letters that template %q makes of expired or discarded messages; leave it out", t.Name)
	}
}
