package openapi

import (
	"cmp"
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/perdure/perdure/gateway/httpjson"
)

// standIn is a type that writes the JSON of another one, such as httpjson.Encoded.
type standIn interface{ StandsFor() reflect.Type }

// named is a struct that chooses the name of its schema.
type named interface{ SchemaName() string }

// fixed has the types whose Go kind does not say enough.
var fixed = map[reflect.Type]httpjson.Schema{
	reflect.TypeFor[time.Time]():       {"type": "string", "format": "date-time"},
	reflect.TypeFor[time.Duration]():   {"type": "integer", "format": "int64", "description": "Nanoseconds."},
	reflect.TypeFor[[]byte]():          {"type": "string", "contentEncoding": "base64"},
	reflect.TypeFor[json.RawMessage](): {},
}

// decimal is a number in a string.
var decimal = httpjson.Schema{"type": "string", "pattern": "^[0-9]+$"}

// schemaOf returns the schema of the values of a type that are not nil. The caller must not change it.
func (b *builder) schemaOf(t reflect.Type) httpjson.Schema {
	if t.Kind() == reflect.Pointer {
		return b.schemaOf(t.Elem())
	}
	if s, ok := fixed[t]; ok {
		return s
	}
	switch v := reflect.New(t).Interface().(type) {
	case standIn:
		return b.schemaOf(v.StandsFor())
	case json.Marshaler:
		b.fail("%v writes its own JSON; give it the method StandsFor", t)
	case encoding.TextMarshaler:
		return httpjson.Text.Schema
	}
	switch zero := reflect.Zero(t); {
	case t.Kind() == reflect.Bool:
		return httpjson.Flag.Schema
	case t.Kind() == reflect.String:
		return httpjson.Text.Schema
	case zero.CanInt(), zero.CanUint():
		return httpjson.Schema{"type": "integer", "format": "int64"}
	case zero.CanFloat():
		return httpjson.Schema{"type": "number"}
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return httpjson.Schema{"type": "array", "items": b.schemaOf(t.Elem())}
	case t.Kind() == reflect.Map:
		return httpjson.Schema{"type": "object", "additionalProperties": b.schemaOf(t.Elem())}
	case t.Kind() == reflect.Struct:
		return b.reference(t)
	case t.Kind() != reflect.Interface:
		b.fail("%v has no JSON", t)
	}
	return httpjson.Schema{}
}

// exported reports whether a type has a name that other packages can use.
func exported(t reflect.Type) bool { return t.Name() != "" && unicode.IsUpper(rune(t.Name()[0])) }

// clientPackages gives all types of the Go client one prefix. Generated programs use these names, so a type keeps its name when it moves.
var clientPackages = strings.NewReplacer("admin.", "client.", "clienterr.", "client.")

// reference adds the schema of a named struct to the document, and refers to it. An exported struct has the
// name of its package and type, such as client.Status, unless it is [named].
func (b *builder) reference(t reflect.Type) httpjson.Schema {
	name := capitalized(t.Name())
	if name == "" {
		return b.structSchema(t)
	}
	if exported(t) {
		name = clientPackages.Replace(t.String())
	}
	if n, ok := reflect.New(t).Interface().(named); ok {
		name = n.SchemaName()
	}
	switch known := b.types[name]; known {
	case nil:
		b.types[name] = t // first, because the struct may contain itself
		b.schemas[name] = b.structSchema(t)
	case t:
	default:
		b.fail("%v and %v would both be %s; rename one", known, t, name)
	}
	return httpjson.Schema{"$ref": "#/components/schemas/" + name}
}

// structSchema lists the fields of a struct, and then those of the structs that it embeds. The first field
// with a key hides the others.
func (b *builder) structSchema(t reflect.Type) httpjson.Schema {
	properties, required := object{}, []string{}
	for queue := []reflect.Type{t}; len(queue) > 0; queue = queue[1:] {
		for f := range queue[0].Fields() {
			tag := strings.Split(f.Tag.Get("json"), ",")
			key, inner := cmp.Or(tag[0], f.Name), f.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			switch {
			case f.Anonymous && tag[0] == "" && inner.Kind() == reflect.Struct:
				queue = append(queue, inner)
				continue
			case key == "-" || !f.IsExported() || properties[key] != nil:
				continue
			}
			s, kind := b.schemaOf(f.Type), f.Type.Kind()
			if s["type"] == "integer" && (slices.Contains(tag[1:], "string") || httpjson.IsID(key)) {
				s = decimal
			}
			always := !slices.Contains(tag[1:], "omitempty") && !slices.Contains(tag[1:], "omitzero")
			if always {
				required = append(required, key)
			}
			if types := strings.Fields(f.Tag.Get("types")); len(types) > 0 {
				if s = with(s, "type", types); slices.Contains(types, "object") {
					s["additionalProperties"] = true // otherwise some generators allow no members
				}
			} else if always && (kind == reflect.Pointer || exported(queue[0]) && (kind == reflect.Slice || kind == reflect.Map)) {
				s = orNull(s)
			}
			properties[key] = s
		}
	}
	return httpjson.Schema{"type": "object", "properties": properties, "required": required}
}

func orNull(s httpjson.Schema) httpjson.Schema {
	if name, ok := s["type"].(string); ok {
		return with(s, "type", []string{name, "null"})
	}
	return httpjson.Schema{"anyOf": []httpjson.Schema{s, {"type": "null"}}}
}

// with returns a copy of an object in which a key has that value.
func with(s object, key string, value any) object {
	s = maps.Clone(s)
	s[key] = value
	return s
}
