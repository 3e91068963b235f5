package amqpapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// body is the JSON object of a request. Tools send further members, and some send numbers and flags as texts.
// Its methods keep the first error.
type body struct {
	c     *call
	given httpjson.Given
	err   error
}

// readAll returns a body of at most so many bytes, and counts its memory. It must come before each hold but that of the query.
func (c *call) readAll(most int64) ([]byte, error) {
	data, err := httpjson.ReadBody(c.held, c.r, most)
	if err != nil {
		return nil, err
	}
	c.read = true
	return data, c.hold(cap(data) + 3*len(data)) // its texts, their frames, and the gateway's copy
}

func (c *call) readBody(most int64) *body {
	b := &body{c: c}
	data, err := c.readAll(most)
	if err == nil && len(data) > 0 {
		data, err = httpjson.AsText(data)
	}
	if err == nil && len(data) > 0 {
		b.given, err = httpjson.ParseBody(data)
	}
	b.err = err
	return b
}

func (b *body) failf(name, format string, args ...any) {
	b.err = cmp.Or(b.err, invalidf("%s in the body: %s", name, fmt.Sprintf(format, args...)))
}

func (b *body) has(name string) bool {
	return len(b.given[name]) > 0 && string(b.given[name]) != "null"
}

func (b *body) require(names ...string) {
	for _, name := range names {
		if !b.has(name) {
			b.failf(name, "it is missing")
		}
	}
}

func (b *body) text(name string) string {
	if !b.has(name) {
		return ""
	}
	text, err := httpjson.Exact(b.given[name])
	if b.given[name][0] != '"' {
		b.failf(name, "it must be a text")
	} else if err != nil {
		b.failf(name, "%v", err)
	}
	return text
}

// short is text for a field of a method.
func (b *body) short(name string) string {
	text := b.text(name)
	if len(text) > wire.MaxShort {
		b.failf(name, "it has %d bytes, and may have %d", len(text), wire.MaxShort)
	}
	return text
}

// choice returns one of some words. The first is the default.
func (b *body) choice(name string, words ...string) string {
	word := cmp.Or(b.text(name), words[0])
	if !slices.Contains(words, word) {
		b.failf(name, "it must be one of %s", strings.Join(words, ", "))
	}
	return word
}

func (b *body) flag(name string, otherwise bool) bool {
	if !b.has(name) {
		return otherwise
	}
	on, err := strconv.ParseBool(httpjson.Literal(b.given[name]))
	if err != nil {
		b.failf(name, "it must be true or false")
	}
	return on
}

func (b *body) number(name string, least, otherwise int64) int64 {
	if !b.has(name) {
		return otherwise
	}
	n, err := strconv.ParseInt(httpjson.Literal(b.given[name]), 10, 64)
	if err != nil {
		b.failf(name, "it must be a whole number")
	} else if n < least {
		b.failf(name, "it must be at least %d", least)
	}
	return n
}

// tags reads a list of texts, or a text with commas.
func (b *body) tags() []string {
	var list []string
	if b.has("tags") && json.Unmarshal(b.given["tags"], &list) != nil {
		list = []string{b.text("tags")}
	}
	return splitTags(strings.Join(list, ","))
}

func splitTags(text string) []string {
	tags := []string{}
	for tag := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(tag) != "" {
			tags = append(tags, strings.TrimSpace(tag))
		}
	}
	return tags
}

// members returns an object. RabbitMQ and PHP write an empty one as [].
func (b *body) members(name string) map[string]any {
	raw := b.given[name]
	if b.err != nil || !b.has(name) || string(raw) == "[]" {
		return nil
	}
	b.err = b.c.hold(min(len(raw), maxBody) * decodedGrowth)
	if b.err != nil {
		return nil
	}
	members, err := amqptool.ParseObject(string(raw))
	if err != nil {
		b.failf(name, "%v", err)
	}
	return members
}

func (b *body) arguments() wire.Table {
	table, err := amqptool.EncodeTable(b.members("arguments"))
	if err != nil {
		b.failf("arguments", "%v", err)
	}
	return table
}
