package realm

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MaxRulesText bounds the bytes of a text with rules.
const MaxRulesText = 8 << 10

// rulesPath is the place of such a text in problems.
const rulesPath = "rules"

// ParseRules reads a JSON object with the keys and values of rules, such as {"max_deliveries":5,"backoff":["1s","10s"]}.
// It checks only the form of each value; [Template.Own] checks the rest. A key whose value is null counts as not given.
// An empty text has no rules. The error is a *Problems.
func ParseRules(text string) (r Rules, err error) {
	c := readRules(text, &r)
	return c.settleRules(r)
}

// readRules reads a text into r. It does without the YAML parser, which reads one document at a time.
func readRules(text string, r *Rules) *collector {
	c := newCollector(source{})
	c.typed = true
	switch {
	case len(text) > MaxRulesText:
		c.errorf(rulesPath, "has %d bytes; use at most %s", len(text), FormatSize(MaxRulesText))
		return c
	case strings.TrimSpace(text) == "":
		return c
	case !utf8.ValidString(text):
		c.errorf(rulesPath, "is not UTF-8; give a JSON object")
		return c
	}
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil {
		c.errorf(rulesPath, `is not JSON: %v; write such as {"max_deliveries":5,"discard_failed":true}`, err)
		return c
	}
	tokens := json.NewDecoder(strings.NewReader(text))
	tokens.UseNumber()
	root := jsonNode(tokens)
	if root.shape != mapping && root.shape != null {
		c.errorf(rulesPath, `is %s; write a JSON object, such as {"max_deliveries":5,"discard_failed":true}`, root.shape)
		return c
	}
	d := decoder{c}
	fields, seen, given := ruleKeys.fields(d, r), map[string]bool{}, &node{shape: mapping}
	for _, e := range root.entries {
		if seen[e.key] {
			c.errorf(join(rulesPath, e.key), "is given a second time; remove one")
		} else if e.key == "prefetch" {
			c.errorf(join(rulesPath, e.key), "is not a rule; each subscriber gives its own prefetch, and the template has the default")
		} else if e.value.shape != null || find(fields, e.key) == nil {
			given.entries = append(given.entries, e)
		}
		seen[e.key] = true
	}
	(&expander{collector: c}).lists(given, knownKeys().of("clusters").of("stores").of("templates").Items)
	d.mapping(given, rulesPath, fields...)
	return c
}

// jsonNode reads the next value of a valid text.
func jsonNode(tokens *json.Decoder) *node {
	token, _ := tokens.Token()
	switch v := token.(type) {
	case string:
		return &node{shape: text, text: v}
	case bool:
		return &node{shape: boolean, text: strconv.FormatBool(v)}
	case json.Number:
		if !strings.ContainsAny(string(v), ".eE") {
			return &node{shape: integer, text: string(v)}
		}
		if f, err := v.Float64(); err == nil && f == math.Trunc(f) && math.Abs(f) <= 1<<53 { // some languages write 5 as 5.0
			return &node{shape: integer, text: plain(int64(f))}
		}
		return &node{shape: float, text: string(v)}
	case json.Delim:
		n := &node{shape: sequence}
		if v == '{' {
			n.shape = mapping
		}
		for tokens.More() {
			if item := jsonNode(tokens); n.shape == mapping {
				n.entries = append(n.entries, entry{key: item.text, value: jsonNode(tokens)})
			} else {
				n.items = append(n.items, item)
			}
		}
		_, _ = tokens.Token() // the closing bracket
		return n
	}
	return &node{shape: null}
}

// settleRules returns r, or the errors that were found.
func (c *collector) settleRules(r Rules) (Rules, error) {
	if c.errors == 0 {
		return r, nil
	}
	var problems Problems
	for _, p := range c.sorted() {
		if !p.Warning {
			problems = append(problems, p)
		}
	}
	return Rules{}, &problems
}

// NamesOldest reports whether a text for [ParseRules] has discard: oldest. [Rules] cannot tell that from no discard.
func NamesOldest(text string) bool {
	if !strings.Contains(text, "oldest") {
		return false // most texts need no second reading
	}
	var r Rules
	c := readRules(text, &r)
	return c.source.has(join(rulesPath, "discard")) && !r.DiscardNewest && !r.DiscardRefuse
}
