package realm

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/perdure/perdure/internal/usertext"
)

// The parser of the YAML library takes quadratic time in three ways:
//
//   - For each empty value, it moves all later tokens. So fillEmpty adds these values beforehand.
//   - For each key of a mapping without braces, it copies all later entries. So liftPairs takes long
//     runs of entries out, and parses them in small portions.
//   - For each value, it copies the keys around it.
//
// Neither function changes what a document means. checkShape refuses what is still costly after them.

const (
	portion = 64  // entries that are parsed together
	maxKeys = 500 // of a mapping without braces, beside the entries that were lifted
	// maxAround bounds the bytes of the keys around a collection. Each level counts levelBytes more.
	// A valid definition needs less than half of it.
	maxAround, levelBytes = 128, 4
	// maxStray bounds the tokens that the library may read as further levels, in the same bytes.
	maxStray = 256
	// maxTokens bounds the memory of the parser. A document of 1 MiB that only lists stores has fewer.
	maxTokens = 500_000
	// maxMarkers bounds the marks at the beginning and end of documents.
	maxMarkers = 16
)

// Limits for what the library's lexer reads in quadratic time.
const (
	maxEmptyLines = 100 // in a row, where they may end a text of several lines
	maxRepeats    = 500 // of tabs in a line, and of < in a row
)

// checkRuns refuses a document for which the lexer would need much time.
func checkRuns(source string, c *collector) bool {
	at, empty, texts, brackets := position{0, 1}, 0, false, strings.Repeat("<", maxRepeats+1)
	for line := range strings.Lines(source) {
		at.line++
		if empty++; strings.TrimSpace(line) != "" {
			empty, texts = 0, texts || strings.ContainsAny(line, "|>")
		}
		switch {
		case texts && empty > maxEmptyLines:
			c.errorAt(at, "", "has more than %d empty lines in a row; remove some", maxEmptyLines)
		case strings.Count(line, "\t") > maxRepeats:
			c.errorAt(at, "", "has more than %d tabs in a line; use spaces", maxRepeats)
		case strings.Contains(line, brackets):
			c.errorAt(at, "", "has more than %d signs < in a row; remove some", maxRepeats)
		default:
			continue
		}
		return false
	}
	return true
}

// stream is a document as tokens, without comments.
type stream token.Tokens

// is reports whether there is a token i with one of the types.
func (s stream) is(i int, types ...token.Type) bool {
	return i >= 0 && i < len(s) && slices.Contains(types, s[i].Type)
}

func (s stream) at(i int) position { return tokenPosition(s[i]) }

func (s stream) opens(i int) bool {
	return s.is(i, token.MappingStartType, token.SequenceStartType)
}

func (s stream) closes(i int) bool {
	return s.is(i, token.MappingEndType, token.SequenceEndType)
}

// scalar reports whether token i is a whole value.
func (s stream) scalar(i int) bool {
	return !s.is(i-1, token.LiteralType, token.FoldedType) && s.is(i, token.StringType, token.SingleQuoteType, token.DoubleQuoteType,
		token.IntegerType, token.BinaryIntegerType, token.OctetIntegerType, token.HexIntegerType, token.FloatType, token.InfinityType,
		token.NanType, token.BoolType, token.NullType, token.ImplicitNullType)
}

// key reports whether token i is a key, with the colon in its line.
func (s stream) key(i int) bool {
	return s.is(i+1, token.MappingValueType) && s.scalar(i) && s.at(i).line == s.at(i+1).line
}

// pair reports whether token i begins an entry `key: value` in one line.
func (s stream) pair(i int) bool {
	return s.key(i) && s.scalar(i+2) && s.at(i).line == s.at(i+2).line
}

// element reports whether token i is the first of an element in brackets.
func (s stream) element(i int) bool { return s.opens(i-1) || s.is(i-1, token.CollectEntryType) }

// endsElement reports whether token i is the last of an element in brackets.
func (s stream) endsElement(i int) bool { return s.closes(i+1) || s.is(i+1, token.CollectEntryType) }

// fillEmpty adds a token for each empty value.
func (s stream) fillEmpty() stream {
	out := make(stream, 0, len(s))
	var brackets []token.Type
	for i, t := range s {
		out = append(out, t)
		empty := false
		switch {
		case s.opens(i):
			brackets = append(brackets, t.Type)
		case s.closes(i):
			brackets = brackets[:max(0, len(brackets)-1)]
		case i+1 == len(s) || s.is(i+1, token.MappingValueType):
		case len(brackets) > 0:
			empty = t.Type == token.MappingValueType && brackets[len(brackets)-1] == token.MappingStartType &&
				s.scalar(i-1) && s.element(i-1) && s.is(i+1, token.MappingEndType, token.CollectEntryType)
		case s.key(i - 1):
			key, next := s.at(i-1), s.at(i+1)
			empty = next.line != key.line && (next.column < key.column || next.column == key.column && s.key(i+1))
		case t.Type == token.SequenceEntryType:
			dash, next := s.at(i), s.at(i+1)
			empty = next.column < dash.column || next.column == dash.column && s.is(i+1, token.SequenceEntryType)
		}
		if empty {
			at := s.at(i)
			null := token.New("null", " null", &token.Position{Line: at.line, Column: at.column + 1})
			null.Type = token.ImplicitNullType
			out = append(out, null)
		}
	}
	return out
}

// lifted has entries that were parsed separately, under the key of the entry that follows them.
type lifted map[*token.Token][]*ast.MappingValueNode

// liftPairs parses the long runs of entries `key: value`, and returns the other tokens. The first
// and the last entry of a run stay, so the library sees the same structure around it.
func (s stream) liftPairs() (stream, lifted, error) {
	const size, least = 3, 16 // tokens of a pair; pairs of a long run
	out, entries, depth := make(stream, 0, len(s)), lifted{}, 0
	for i := 0; i < len(s); {
		if s.opens(i) {
			depth++
		} else if s.closes(i) {
			depth = max(0, depth-1)
		}
		end := i
		for depth == 0 && s.pair(end) && s.at(end).column == s.at(i).column {
			end += size
		}
		if end-i < least*size {
			out = append(out, s[i])
			i++
			continue
		}
		last := end - size
		for part := range slices.Chunk(s[i+size:last], portion*size) {
			file, err := parser.Parse(token.Tokens(part), 0, parser.AllowDuplicateMapKey())
			if err != nil {
				return nil, nil, err
			}
			entries[s[last]] = append(entries[s[last]], file.Docs[0].Body.(*ast.MappingNode).Values...)
		}
		out = append(append(out, s[i:i+size]...), s[last:end]...)
		i = end
	}
	return out, entries, nil
}

// level is a collection that has begun.
type level struct {
	kind   token.Type // the bracket, the dash, or the colon for a mapping without braces
	column int
	keys   int
	around int // bytes of the keys around the collection
	key    int // bytes of its present key
}

// checkShape refuses a document for which the library would need much time or memory.
func (s stream) checkShape(c *collector) bool {
	if c.tokens = len(s); len(s) > maxTokens {
		c.errorAt(s.at(maxTokens), "", "has more than %s keys, values and signs between them; split the realm", usertext.Grouped(maxTokens))
		return false
	}
	levels := []level{{}}
	brackets, markers, stray, firstStray := 0, 0, 0, position{}
	for i, t := range s {
		at, top, bytes := s.at(i), &levels[len(levels)-1], 0
		var begins token.Type
		odd := false
		if s.is(i+1, token.MappingValueType) {
			bytes = len(t.Value)
		}
		switch isKey, isDash := s.is(i+1, token.MappingValueType), t.Type == token.SequenceEntryType; {
		case s.is(i, token.DocumentHeaderType, token.DocumentEndType):
			markers++
		case s.opens(i):
			begins, brackets = t.Type, brackets+1
		case s.closes(i) && brackets > 0:
			levels, brackets = levels[:len(levels)-1], brackets-1
		case brackets > 0 && isKey && s.element(i) && !s.endsElement(i+1):
			top.key = bytes
		case brackets > 0:
			odd = isKey || isDash || top.kind == token.MappingStartType && s.element(i) && s.endsElement(i)
		case isKey && !s.key(i):
			odd = true
		case isKey || isDash:
			kind := token.MappingValueType
			if isDash {
				kind = token.SequenceEntryType
			}
			// A list may be in the column of its key. The library reads a key after a dash as the
			// item, even in the column of the dash.
			for !s.is(i-1, token.SequenceEntryType) && (top.column > at.column || top.column == at.column && isKey && top.kind != kind) {
				levels = levels[:len(levels)-1]
				top = &levels[len(levels)-1]
			}
			if top.column != at.column || top.kind != kind {
				begins = kind
			} else if top.key = bytes; isKey {
				top.keys++
			}
		}
		if odd {
			if stray == 0 {
				firstStray = at
			}
			stray += bytes + levelBytes
		}
		if begins != token.UnknownType {
			levels = append(levels, level{kind: begins, column: at.column, around: top.around + top.key + levelBytes, key: bytes})
		}
		switch top := levels[len(levels)-1]; {
		case markers > maxMarkers:
			c.errorAt(at, "", "holds a second document; keep one realm in a file")
		case stray > maxStray:
			c.errorAt(firstStray, "", "is not valid YAML or JSON: a comma, a colon or a value is missing; check brackets, quotes and indentation here and in the line before")
		case top.around > maxAround:
			c.errorAt(at, "", "nests too deeply, or below too long a key; see the documentation for the shape of a definition")
		case top.keys >= maxKeys:
			c.errorAt(at, "", "has a mapping with more than %d keys; only subscribers may be more, each in one line as `name: durable`", maxKeys)
		default:
			continue
		}
		return false
	}
	return true
}
