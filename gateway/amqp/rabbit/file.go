package rabbit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
)

// file is an export. That of one virtual host has no key vhost in its entries.
type file struct {
	Original         string `json:"original_vhost_name"`
	Metadata         any    // of the only virtual host
	VHosts           []virtualHost
	Users            []account
	Permissions      []permission
	TopicPermissions []permission `json:"topic_permissions"`
	Parameters       []parameter
	Policies         []policy
	Queues           []resource
	Exchanges        []resource
	Bindings         []binding

	text []byte
}

type virtualHost struct {
	Name             string
	DefaultQueueType string `json:"default_queue_type"`
	Metadata         any
}

// account is a user. Only Broker.Logins checks the values of type any, here and in a permission. An import without users does not depend on them.
type account struct {
	Name                   string
	Password, Tags, Limits any
	Hash                   any `json:"password_hash"`
	Algorithm              any `json:"hashing_algorithm"`
}

type permission struct {
	User, VHost, Exchange  string
	Configure, Write, Read any
}

type parameter struct {
	Name, VHost, Component string
	Value                  json.RawMessage
}

// resource is a queue or an exchange.
type resource struct {
	Name, VHost, Type string
	Durable           *bool // true unless given
	AutoDelete        bool  `json:"auto_delete"`
	Internal          bool
	Arguments         any
}

type binding struct {
	VHost, Source, Destination string
	DestinationType            string `json:"destination_type"`
	Key                        string `json:"routing_key"`
	Arguments                  any
}

const howToExport = "export it with rabbitmqctl export_definitions FILE, or in the management UI"

func parse(data []byte) (*file, error) {
	text, err := usertext.Decode(data)
	switch {
	case err != nil:
		return nil, err
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New("the file is empty; " + howToExport)
	case bytes.TrimSpace(text)[0] != '{':
		return nil, errors.New("the file does not begin with {, so it is not the JSON of RabbitMQ's definitions; " + howToExport)
	}
	f := &file{text: text}
	if err := decode(text, f); err != nil {
		return nil, err
	}
	if f.VHosts == nil && f.Users == nil && f.Policies == nil && f.Queues == nil && f.Exchanges == nil && f.Bindings == nil {
		return nil, errors.New("the file has none of the keys queues, exchanges, bindings, policies, vhosts and users; " + howToExport)
	}
	return f, nil
}

// decode reads one value of JSON, and keeps its numbers as text. Its errors name the place.
func decode(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err := d.Decode(into)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("%s: the JSON is malformed: %v", place(text, e.Offset-1), e)
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		want := map[reflect.Kind]string{reflect.Bool: "true or false", reflect.String: "a text", reflect.Slice: "a list", reflect.Struct: "an object"}[e.Type.Kind()]
		if want == "" {
			want = "a whole number"
		}
		return fmt.Errorf("%s: %s must be %s, and is of the type %s", place(text, e.Offset-1), bytes.ToLower([]byte(e.Field)), want, e.Value)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the file ends in the middle of its JSON; copy or export it again")
	}
	if rest := bytes.TrimSpace(bytes.TrimRight(text[d.InputOffset():], "\x00\x1a \t\r\n")); err == nil && len(rest) > 0 {
		return fmt.Errorf("%s: more text follows the definitions; remove it, or import each export by itself", place(text, d.InputOffset()))
	}
	return err
}

func place(text []byte, offset int64) string {
	before := text[:min(max(offset, 0), int64(len(text)))]
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])+1)
}

// placeOfHost says where an entry of vhosts begins.
func (f *file) placeOfHost(index int) string {
	d := json.NewDecoder(bytes.NewReader(f.text))
	var value json.RawMessage
	_, err := d.Token() // {
	for err == nil {
		key, _ := d.Token() // after an error, Decode fails too
		if name, _ := key.(string); strings.EqualFold(name, "vhosts") {
			_, err = d.Token() // [
			break
		}
		err = d.Decode(&value)
	}
	for i := 0; i <= index && err == nil; i++ {
		err = d.Decode(&value)
	}
	return place(f.text, d.InputOffset()-int64(len(value)))
}

// table returns arguments with their numbers as int64 or float64. RabbitMQ writes an empty table as [] at times.
func table(v any) (map[string]any, error) {
	if list, ok := v.([]any); v == nil || ok && len(list) == 0 {
		return map[string]any{}, nil
	}
	if m, ok := plain(v).(map[string]any); ok {
		return m, nil
	}
	return nil, errors.New("must be an object")
}

func plain(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, _ := v.Float64() // beyond its range it is infinite
		return f
	case []any:
		for i := range v {
			v[i] = plain(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = plain(v[name])
		}
	}
	return value
}

// defaultType returns the default_queue_type in the metadata of a virtual host, or "".
func defaultType(metadata any) string {
	m, _ := metadata.(map[string]any)
	kind, _ := m["default_queue_type"].(string)
	return kind
}
