package dataapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
)

const (
	jsonType   = "application/json"
	bytesType  = "application/octet-stream"
	eventsType = "text/event-stream"
	formType   = "application/x-www-form-urlencoded"
)

// name returns a name of the path. checkNames has checked it.
func (c *call) name(of string) string { return pathName(c.r, of) }

// pathName returns a name or a key of the path. URLs cannot carry . and .., so those have an underscore
// before them, also after underscores of their own. Every other key stands for itself.
func pathName(r *http.Request, of string) string {
	name := httpjson.PathValue(r, of)
	if dots := strings.TrimLeft(name, "_"); dots == "." || dots == ".." {
		return strings.TrimPrefix(name, "_")
	}
	return name
}

func (c *call) checkNames() error {
	for _, of := range [...]string{"endpoint", "durable", "map"} {
		if c.r.PathValue(of) == "" {
			continue
		}
		if err := message.ValidName(c.name(of)); err != nil {
			return httpjson.Failuref("INVALID_NAME", "the name of the %s: %.400s", of, httpjson.Plain(err))
		}
	}
	if c.r.PathValue("subject") != "" {
		if err := message.ValidSubject(c.name("subject")); err != nil {
			return httpjson.Invalid("%.400s", httpjson.Plain(err))
		}
	}
	if key := c.name("key"); c.r.PathValue("key") != "" && (key == "" || len(key) > message.MaxNameLen || !utf8.ValidString(key)) {
		return httpjson.Invalid("the key %.40q has %d bytes; give 1 to %d bytes of UTF-8", key, len(key), message.MaxNameLen)
	}
	return nil
}

// readParams reads the body and the query.
func (c *call) readParams() error {
	if err := httpjson.CheckConditions(c.r, c.route.headers); err != nil {
		return err
	}
	given, err := c.readBody()
	if err != nil {
		return err
	}
	if query := c.r.URL.RawQuery; query != "" {
		if err := given.AddQuery(query); err != nil {
			return err
		}
	}
	dropUnset(given)
	names := c.route.params
	if c.raw != nil {
		names = c.route.raw
	}
	c.Params, err = given.Parse(c.route.pattern, names+" timeout", kinds)
	return err
}

// dropUnset removes the times that are null. Serializers write that for a time that is not set.
func dropUnset(given httpjson.Given) {
	for _, name := range [...]string{"delay", "ttl"} {
		if string(given[name]) == "null" {
			delete(given, name)
		}
	}
}

var (
	messageList  = httpjson.List[*message.Message](httpjson.Record)
	receiptKind  = textKind(parseReceipt, "The receipt of a received message.")
	receiptList  = optional[client.LeaseReceipt](receiptKind)
	patternList  = httpjson.List[string](textKind(parsePattern, "A pattern of subjects, such as orders.*.new or orders.>."))
	subjectsKind = httpjson.Kind{Parse: parseSubjects, Schema: httpjson.Schema{"type": []string{"string", "array"}, "items": patternList.Schema["items"], "description": "A pattern of subjects, or a list of them."}}
	lastKind     = httpjson.Kind{Parse: parseLast, Schema: httpjson.Schema{"type": httpjson.ID.Schema["type"], "description": "The id of the store's newest message, or 0."}}
)

// kinds has all parameters that are not texts.
var kinds = map[string]httpjson.Kind{
	"timeout": httpjson.Duration(httpjson.MaxTimeout), "fields": httpjson.OneOf("json", "text"), "stale": httpjson.Duration(math.MaxInt64),

	"messages": messageList, "message": httpjson.Record, "delay": httpjson.Duration(maxDelay), "if_last": lastKind, "ttl": textKind(httpjson.ParseTTL, "A duration, such as 1h30m."),
	"publish": optional[post](entryKind("endpoint! messages!", postOf)), "expect_last": optional[expectation](entryKind("endpoint! id!", expectationOf)),
	"must_be_wanted": httpjson.Flag, "publishes": httpjson.List[part](partKind),

	"kind": httpjson.OneOf("standard", "shared", "last-value", "map"), "matcher": httpjson.Matcher, "subjects": subjectsKind,
	"allow_delete": httpjson.Flag,
	"rules": {Parse: httpjson.Matcher.Parse, Schema: httpjson.Schema{
		"type": []string{"object", "string"}, "additionalProperties": true,
		"description": "Rules of the durable, with the keys and values of the realm definition.", "examples": []any{`{"priorities":10}`},
	}},

	"max": httpjson.Number(1, httpjson.MaxLimit), "wait": httpjson.Duration(maxWait), "receipt": receiptKind,
	"lease": textKind(parseLease, fmt.Sprintf("A duration from %v to %v.", minLease, client.MaxLease)),
	"ack":   receiptList, "nack": receiptList, "release": receiptList, "extend": receiptList, "reject": receiptList,
	"reason": {Parse: parseReason, Schema: httpjson.Text.Schema},

	"body":        {Parse: parseValue, Schema: httpjson.Schema{"description": "A text. Another value is stored as its JSON."}},
	"body_base64": textKind(parseBase64, "Bytes in Base64."),
	"from":        {Parse: parseFrom, Schema: httpjson.Schema{"type": httpjson.ID.Schema["type"], "description": "The first key of a page. For a durable: new, earliest, the id of a message, or a time."}},

	"limit": httpjson.Number(1, httpjson.MaxLimit), "max_body": httpjson.Number(0, httpjson.MaxShown), "free": httpjson.Flag,
	"newest_first": httpjson.Flag, "from_id": httpjson.ID, "until_id": httpjson.ID, "from_time": httpjson.Time,
}

// textKind returns the kind of a string with a form of its own.
func textKind(parse func(json.RawMessage) (any, error), description string) httpjson.Kind {
	return httpjson.Kind{Parse: parse, Schema: httpjson.Schema{"type": "string", "description": description}}
}

// optional returns the kind of a list that may be empty.
func optional[T any](each httpjson.Kind) httpjson.Kind {
	list := httpjson.List[T](each)
	delete(list.Schema, "minItems")
	return httpjson.Kind{Schema: list.Schema, Parse: func(raw json.RawMessage) (any, error) {
		if raw[0] == '[' && len(bytes.TrimSpace(raw[1:len(raw)-1])) == 0 {
			return []T{}, nil
		}
		return list.Parse(raw)
	}}
}

func parseReceipt(raw json.RawMessage) (any, error) {
	var r client.LeaseReceipt
	if raw[0] != '"' || r.UnmarshalText(raw[1:len(raw)-1]) != nil {
		return nil, fmt.Errorf("%.40s is not a receipt; give the receipt of a received message, unchanged", raw)
	}
	return r, nil
}

// parseSubjects returns a list of patterns, also for a single one, which fits into a query.
func parseSubjects(raw json.RawMessage) (any, error) {
	if raw[0] == '[' {
		return patternList.Parse(raw)
	}
	if _, err := parsePattern(raw); err != nil {
		return nil, err
	}
	return []string{httpjson.Literal(raw)}, nil
}

func parsePattern(raw json.RawMessage) (any, error) {
	if raw[0] != '"' {
		return nil, errors.New("a pattern must be a string")
	}
	pattern, err := httpjson.Exact(raw)
	if err != nil {
		return nil, err
	}
	if err := message.ValidPattern(pattern); err != nil {
		return nil, fmt.Errorf("%.400s", httpjson.Plain(err))
	}
	return pattern, nil
}

// parseLast returns the id of a store's newest message, which is 0 before the first one.
func parseLast(raw json.RawMessage) (any, error) {
	if httpjson.Literal(raw) == "0" {
		return message.ID(0), nil
	}
	return httpjson.ParseID(raw)
}

var leaseDuration = httpjson.Duration(client.MaxLease)

func parseLease(raw json.RawMessage) (any, error) {
	d, err := leaseDuration.Parse(raw)
	if err == nil && d.(time.Duration) < minLease {
		return nil, fmt.Errorf("%v is shorter than the shortest lease, %v", d, minLease)
	}
	return d, err
}

// parseValue returns the content of a string, and the JSON of every other value, as bytes.
func parseValue(raw json.RawMessage) (any, error) {
	value, err := httpjson.Exact(raw)
	return []byte(value), err
}

// parseReason returns a text for operators. A program may have cut it within a character, and its settlement must not fail for that.
func parseReason(raw json.RawMessage) (any, error) {
	if raw[0] != '"' {
		return httpjson.ParseText(raw)
	}
	return httpjson.Literal(raw), nil
}

func parseBase64(raw json.RawMessage) (any, error) {
	value, err := base64.StdEncoding.DecodeString(httpjson.Literal(raw))
	if err != nil || raw[0] != '"' {
		return nil, errors.New("it must be a string in standard Base64, with padding")
	}
	return value, nil
}

// parseFrom returns a text: a key, or where a durable begins. An id may be a number.
func parseFrom(raw json.RawMessage) (any, error) { return httpjson.Exact(raw) }

// post is an entry of the parameter publish.
type post struct {
	endpoint string
	messages []*message.Message
}

// expectation is an entry of the parameter expect_last.
type expectation struct {
	endpoint string
	id       message.ID
}

// entryKinds are the kinds in the entries of a transaction.
var entryKinds = map[string]httpjson.Kind{"messages": messageList, "id": lastKind}

// entryKind returns the kind of an entry with these parameters.
func entryKind[T any](names string, convert func(httpjson.Params) T) httpjson.Kind {
	return httpjson.Kind{Schema: httpjson.ObjectSchema(names, entryKinds), Parse: func(raw json.RawMessage) (any, error) {
		given, err := httpjson.Members(raw)
		if err != nil {
			return nil, fmt.Errorf("it is not a JSON object: %w", err)
		}
		p, err := given.Parse("it", names, entryKinds)
		if err != nil {
			return nil, err
		}
		if err := message.ValidName(p.Text("endpoint")); err != nil {
			return nil, fmt.Errorf("the name of the endpoint: %.400s", httpjson.Plain(err))
		}
		return convert(p), nil
	}}
}

func postOf(p httpjson.Params) post {
	return post{p.Text("endpoint"), httpjson.Value[[]*message.Message](p, "messages")}
}

func expectationOf(p httpjson.Params) expectation { return expectation{p.Text("endpoint"), p.ID("id")} }
