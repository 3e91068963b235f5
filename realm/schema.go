package realm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
)

// Schema returns a JSON Schema of definitions, for editors. It has exactly the keys that the parser
// reads, because the parser's own functions describe it: they get a node that asks what they accept.
// A definition that the schema accepts may still have errors that only [Read] finds, such as names
// that do not exist.
func Schema() ([]byte, error) {
	s, err := describe()
	if err != nil {
		return nil, err
	}
	s.Dialect, s.Title = "https://json-schema.org/draft/2020-12/schema", "Perdure realm definition"
	s.addHelp()
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	err = e.Encode(s)
	return out.Bytes(), err
}

// describe asks the functions that read a definition what they accept.
func describe() (*schema, error) {
	c := newCollector(source{})
	root := &node{asks: &schema{}}
	realmKeys.read(decoder{c}, &Realm{})(root, "")
	if c.errors > 0 {
		return nil, fmt.Errorf("realm: a reader does not describe its values: %w", (*Problems)(&c.list))
	}
	root.asks.addShortForms()
	return root.asks, nil
}

// knownKeys returns the result of describe, which callers must not change. TestSchema shows that it has no error.
var knownKeys = sync.OnceValue(func() *schema {
	s, _ := describe()
	return s
})

// schema is the part of JSON Schema that definitions need.
type schema struct {
	Dialect     string     `json:"$schema,omitempty"`
	Title       string     `json:"title,omitempty"`
	Description string     `json:"description,omitempty"`
	Type        types      `json:"type,omitempty"`
	Enum        []string   `json:"enum,omitempty"`
	Minimum     *int64     `json:"minimum,omitempty"`
	Maximum     *int64     `json:"maximum,omitempty"`
	Pattern     string     `json:"pattern,omitempty"` // of text
	Items       *schema    `json:"items,omitempty"`
	Properties  properties `json:"properties,omitempty"`
	// Others describes the values of all other keys; false permits none.
	Others any `json:"additionalProperties,omitempty"`
	// If and Else let one item stand for a list. Else refers to Items, because copies would double the schema at each level.
	If   *schema `json:"if,omitempty"`
	Else *schema `json:"else,omitempty"`
	Ref  string  `json:"$ref,omitempty"`
}

// types are the names of one or more types.
type types []string

// MarshalJSON implements [json.Marshaler].
func (t types) MarshalJSON() ([]byte, error) {
	if len(t) == 1 {
		return json.Marshal(t[0])
	}
	return json.Marshal([]string(t))
}

// properties are the keys of a mapping, in the order of the parser.
type properties []property

type property struct {
	key   string
	value *schema
}

// MarshalJSON implements [json.Marshaler].
func (p properties) MarshalJSON() ([]byte, error) {
	out := []byte{'{'}
	for i, one := range p {
		value, err := json.Marshal(one.value)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			out = append(out, ',')
		}
		out = fmt.Appendf(out, "%q:%s", one.key, value)
	}
	return append(out, '}'), nil
}

// order returns the position of a key in the document's canonical form. Unknown keys come last.
func (s *schema) order(key string) int {
	if s != nil && s.Else != nil {
		return s.Items.order(key)
	}
	if s != nil {
		if i := slices.IndexFunc(s.Properties, func(p property) bool { return p.key == key }); i >= 0 {
			return i
		}
	}
	return math.MaxInt
}

// of returns the schema of a key, or of the items if key is empty. It may be nil.
func (s *schema) of(key string) *schema {
	switch {
	case s == nil:
		return nil
	case key == "":
		return s.Items
	case s.Else != nil:
		return s.Items.of(key)
	}
	if i := s.order(key); i < len(s.Properties) {
		return s.Properties[i].value
	}
	other, _ := s.Others.(*schema)
	return other
}

// Patterns of text that editors should accept. The parser is stricter about units.
const (
	sizePattern     = `^\s*[0-9]+\s*([kKmMgGtT]?[iI]?[bB]?)\s*$`
	durationPattern = `^\s*([0-9]+(\.[0-9]*)?\s*[^\s0-9.]+\s*)+$`
)

var shapeTypes = map[shape]string{null: "null", text: "string", integer: "integer", float: "number", boolean: "boolean", sequence: "array", mapping: "object"}

// accepts answers a node that asks. A reader calls it before it looks at the node's value, and
// returns if it reports true.
func (n *node) accepts(shapes []shape, more schema) bool {
	if n.asks == nil {
		return false
	}
	for _, s := range shapes {
		more.Type = append(more.Type, shapeTypes[s])
	}
	*n.asks = more
	return true
}

// acceptsNumber is accepts for a whole number, which may also be given as text.
func (n *node) acceptsNumber(low, high int64) bool {
	more := schema{Minimum: &low, Pattern: digits.String()}
	if high > 0 {
		more.Maximum = &high
	}
	return n.accepts([]shape{integer, text}, more)
}

// acceptsFields is accepts for a mapping.
func (n *node) acceptsFields(path string, fields []field) bool {
	if n.asks == nil {
		return false
	}
	s := schema{Type: types{shapeTypes[mapping]}, Others: false}
	for _, f := range fields {
		child := &node{asks: &schema{}}
		f.read(child, join(path, f.key))
		s.Properties = append(s.Properties, property{f.key, child.asks})
	}
	*n.asks = s
	return true
}

// acceptsItems is accepts for a list, or a mapping of any keys, whose values read reads.
func (n *node) acceptsItems(kind shape, path string, read reader) bool {
	if n.asks == nil {
		return false
	}
	child := &node{asks: &schema{}}
	read(child, path+"[0]")
	more := schema{Items: child.asks}
	if kind == mapping {
		more = schema{Others: child.asks}
	}
	return n.accepts([]shape{kind, null}, more)
}
