package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
)

// params are the checked parameters of a request, from its query and its body. The type of a value is
// what its entry in kinds returns.
type params map[string]any

// value returns a parameter, or the zero value if the request does not have it.
func value[T any](p params, name string) T {
	var zero T
	return valueOr(p, name, zero)
}

func valueOr[T any](p params, name string, otherwise T) T {
	if v, ok := p[name]; ok {
		return v.(T)
	}
	return otherwise
}

func (p params) text(name string) string   { return value[string](p, name) }
func (p params) flag(name string) bool     { return value[bool](p, name) }
func (p params) id(name string) message.ID { return value[message.ID](p, name) }
func (p params) limit() int                { return valueOr(p, "limit", defaultLimit) }

func (p params) has(name string) bool {
	_, ok := p[name]
	return ok
}

// readParams checks the names in the path, and reads the parameters.
func readParams(route *route, w http.ResponseWriter, r *http.Request) (params, error) {
	for _, key := range []string{"cluster", "store", "durable", "endpoint", "client", "server"} {
		if r.PathValue(key) != "" && pathName(r, key) == "" {
			return nil, failuref("INVALID_NAME", "the name of the %s is empty", key)
		}
	}
	given, err := readBody(route, w, r)
	if err != nil {
		return nil, err
	}
	if err := addQuery(given, route, r.URL.RawQuery); err != nil {
		return nil, err
	}
	known, p := route.names(), params{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.Contains(known, name) {
			return nil, invalid("%s has no parameter %.100q%s", route.pattern, name, fault.Suggest(name[:min(len(name), 100)], known))
		}
		if string(given[name]) == "null" {
			// A filter that a script failed to fill in must not select everything.
			return nil, invalid("parameter %s is null; give a value, or leave it out", name)
		}
		parse := kinds[name]
		if parse == nil {
			parse = parseText
		}
		if p[name], err = parse(given[name]); err != nil {
			return nil, invalid("parameter %s: %v", name, err)
		}
	}
	for name := range strings.FieldsSeq(route.params) {
		if name, required := strings.CutSuffix(name, "!"); required && !p.has(name) {
			return nil, invalid("%s needs the parameter %s", route.pattern, name)
		}
	}
	return p, nil
}

// pathName returns a name of the path. No name begins with an underscore, so one can protect the names
// that are special in paths.
func pathName(r *http.Request, key string) string { return strings.TrimPrefix(r.PathValue(key), "_") }

func addQuery(given map[string]json.RawMessage, route *route, raw string) error {
	if route.open && raw != "" && !strings.HasPrefix(route.pattern, http.MethodGet) {
		return invalid("%s takes no query, because proxies and browsers record it", route.pattern)
	}
	query, err := url.ParseQuery(raw)
	if err != nil {
		return invalid("the query cannot be read: %v; percent-encode its values", err)
	}
	for name, values := range query {
		if len(values) > 1 || given[name] != nil {
			return invalid("parameter %.100q is given twice; remove one", name)
		}
		if !utf8.ValidString(values[0]) {
			return invalid("parameter %.100q is not UTF-8", name)
		}
		given[name] = message.AppendText(nil, values[0])
	}
	return nil
}

// readBody returns the members of the body. A browser sends none of the accepted media types to another
// origin without asking it first.
func readBody(route *route, w http.ResponseWriter, r *http.Request) (map[string]json.RawMessage, error) {
	given, header := map[string]json.RawMessage{}, r.Header.Get("Content-Type")
	if r.ContentLength == 0 && (header == "" || r.Method == http.MethodGet) {
		return given, nil
	}
	kind, _, _ := mime.ParseMediaType(header) // empty if it cannot be read
	definition := kind == "application/yaml" && slices.Contains(route.names(), "document")
	if kind != "application/json" && !definition {
		return nil, invalid("the body has the type %.100q; send JSON with the header Content-Type: application/json", header).withStatus(http.StatusUnsupportedMediaType)
	}
	most := int64(maxBody)
	if route.open {
		most = maxLogin
	}
	tooLarge := invalid("the body has more than %d bytes; send less", most).withStatus(http.StatusRequestEntityTooLarge)
	if r.ContentLength > most {
		return nil, tooLarge
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, most))
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, tooLarge
	} else if err != nil {
		return nil, invalid("the body did not arrive: %v", err)
	}
	if body, err = usertext.Decode(body); err != nil {
		return nil, invalid("the body cannot be read: %v", err)
	}
	switch {
	case !utf8.Valid(body):
		return nil, invalid("the body is not UTF-8; %s", usertext.NotUTF8(body))
	case definition:
		given["document"] = message.AppendText(nil, string(body))
	case len(bytes.TrimSpace(body)) > 0:
		if err := readMembers(body, given); err != nil {
			return nil, invalid("the body is not a JSON object: %v", err)
		}
	}
	return given, nil
}

// maxMembers bounds the keys of a body. No route has so many parameters.
const maxMembers = 64

// readMembers reads a JSON object. Unlike json.Unmarshal, it refuses a key that occurs twice.
func readMembers(text []byte, members map[string]json.RawMessage) error {
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, new(json.RawMessage)); errors.As(err, &syntax) {
		return fmt.Errorf("%w, at byte %d", err, syntax.Offset)
	}
	in := json.NewDecoder(bytes.NewReader(text))
	if first, err := in.Token(); err != nil || first != json.Delim('{') {
		return errors.New("it does not begin with {")
	}
	for in.More() {
		if len(members) == maxMembers {
			return fmt.Errorf("it has more than %d keys", maxMembers)
		}
		key, err := in.Token()
		if err != nil {
			return err
		}
		var member json.RawMessage
		if err := in.Decode(&member); err != nil {
			return err
		}
		name := fmt.Sprint(key)
		if members[name] != nil {
			return fmt.Errorf("it has the key %.100q twice", name)
		}
		members[name] = member
	}
	return nil
}

// kind converts the JSON of a parameter. A parameter of the query is a JSON string.
type kind func(json.RawMessage) (any, error)

// kinds has all parameters that are not texts.
var kinds = map[string]kind{
	"online": parseFlag, "dry_run": parseFlag, "allow_delete": parseFlag, "allow_open": parseFlag, "ignore_lock": parseFlag, "reset": parseFlag,
	"limit": number(1, maxLimit), "offset": number(0, math.MaxInt32), "max_body": number(0, maxShown), "durables": parseDurables,
	"expected_revision": number(0, math.MaxInt32), "from_id": parseID, "until_id": parseID, "from_time": parseTime, "since": parseTime,
	"timeout": duration(maxTimeout), "stale": duration(math.MaxInt64), "keep_out": duration(math.MaxInt64), "for": duration(math.MaxInt64),
	"ids": list[message.ID](parseID), "stores": list[string](parseText), "messages": list[*message.Message](parseMessage),
	"matcher": parseMatcher, "fields": oneOf("json", "text"), "free": parseFlag, "lineage": parseLineage,
	"brief": parseFlag, "sum": parseFlag, "rates": parseFlag, "endpoints": parseFlag, "newest_first": parseFlag,
}

func parseText(raw json.RawMessage) (any, error) {
	var s string
	if raw[0] != '"' || json.Unmarshal(raw, &s) != nil {
		return nil, errors.New("it must be a string") // the value may be a password
	}
	return s, nil
}

// literal returns the content of a string, and the JSON of every other value.
func literal(raw json.RawMessage) string {
	if s, err := parseText(raw); err == nil {
		return s.(string)
	}
	return string(raw)
}

// parseMatcher takes the matcher as an object or as a string. Package client checks it.
func parseMatcher(raw json.RawMessage) (any, error) { return literal(raw), nil }

func parseFlag(raw json.RawMessage) (any, error) {
	s := literal(raw)
	if s != "true" && s != "false" {
		return nil, fmt.Errorf("%.40q is neither true nor false", s)
	}
	return s == "true", nil
}

// parseDurables returns how many durables to list for each store.
func parseDurables(raw json.RawMessage) (any, error) {
	switch literal(raw) {
	case "false":
		return 0, nil
	case "true":
		return maxLimit, nil
	}
	return number(0, maxLimit)(raw)
}

func oneOf(words ...string) kind {
	return func(raw json.RawMessage) (any, error) {
		s := literal(raw)
		if !slices.Contains(words, s) {
			return nil, fmt.Errorf("%.40q is not one of %s", s, strings.Join(words, ", "))
		}
		return s, nil
	}
}

func number(least, most int) kind {
	return func(raw json.RawMessage) (any, error) {
		n, err := strconv.Atoi(literal(raw))
		if err != nil || n < least || n > most {
			return nil, fmt.Errorf("%.40q is not a whole number from %d to %d", literal(raw), least, most)
		}
		return n, nil
	}
}

// parseID refuses 0, which package client would take for all messages.
func parseID(raw json.RawMessage) (any, error) {
	s := strings.TrimSpace(literal(raw))
	id, err := message.ParseID(s)
	if err != nil {
		var n uint64
		n, err = strconv.ParseUint(s, 10, 64)
		id = message.ID(n)
	}
	if err != nil || id == 0 {
		return nil, fmt.Errorf("%.40q is not the id of a message; ids begin with 1", s)
	}
	return id, nil
}

func duration(most time.Duration) kind {
	return func(raw json.RawMessage) (any, error) {
		d, err := realm.ParseDuration(literal(raw))
		switch {
		case err != nil || d < 0:
			return nil, fmt.Errorf("%.40q is not a duration such as 30s", literal(raw))
		case d > most:
			return nil, fmt.Errorf("%v is longer than the limit, %v", d, most)
		}
		return d, nil
	}
}

func parseTime(raw json.RawMessage) (any, error) {
	s := literal(raw)
	if ago, err := realm.ParseDuration(s); err == nil && ago >= 0 {
		return time.Now().Add(-ago), nil
	}
	at, problem := message.ParseTime(s)
	if problem != "" || at.After(time.Unix(0, math.MaxInt64)) {
		return nil, fmt.Errorf("%.40q is neither a time, such as 2026-03-04T10:00:00Z, nor how long ago, such as 10m", s)
	}
	return at, nil
}

// list refuses an empty list, which package client would take for everything.
func list[T any](each kind) kind {
	return func(raw json.RawMessage) (any, error) {
		in := json.NewDecoder(bytes.NewReader(raw))
		if first, err := in.Token(); err != nil || first != json.Delim('[') {
			return nil, errors.New("it must be a JSON array in the body")
		}
		var items []T
		for in.More() {
			if len(items) == maxLimit {
				return nil, fmt.Errorf("it has more than %d entries; send several requests", maxLimit)
			}
			var one json.RawMessage
			if err := in.Decode(&one); err != nil {
				return nil, err
			}
			item, err := each(one)
			if err != nil {
				return nil, fmt.Errorf("entry %d: %w", len(items)+1, err)
			}
			items = append(items, item.(T))
		}
		if len(items) == 0 {
			return nil, errors.New("it is empty; give at least one entry")
		}
		return items, nil
	}
}
