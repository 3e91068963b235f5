package realm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/perdure/perdure/internal/usertext"
)

// maxDepth bounds how deep collections nest, because the YAML parser is recursive. A
// valid definition has at most 6 levels.
const maxDepth = 64

// shape is the kind of a node.
type shape uint8

const (
	null shape = iota
	text
	integer
	float
	boolean
	sequence
	mapping
)

var shapeWords = [...]string{"empty", "text", "a whole number", "a number with a fraction", "true or false", "a list", "a mapping"}

func (s shape) String() string { return shapeWords[s] }

// node is a node of a document. It lacks the features of YAML that definitions must not
// use.
type node struct {
	shape   shape
	at      position
	text    string // of scalars: decoded text, or other scalars as written
	entries []entry
	items   []*node

	flow  bool    // a collection in brackets
	plain bool    // text without quotes
	asks  *schema // not a value: the reader is asked what it accepts
}

type entry struct {
	key   string
	at    position // of the key
	value *node
}

// readTree turns a document into nodes. It reports the parts that it cannot read,
// and returns nil if no part can be used.
func readTree(data []byte, c *collector) *node {
	start := position{1, 1}
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	switch {
	case len(data) > MaxDocument:
		c.errorAt(start, "", "has %s bytes, at most %s are read; split the realm or shorten the document",
			FormatSize(int64(len(data))), FormatSize(MaxDocument))
		return nil
	case !utf8.Valid(data):
		c.errorAt(badUTF8(data), "", "is %v", usertext.ErrNotText)
		return nil
	case bytes.IndexByte(data, 0) >= 0:
		c.errorAt(start, "", "is %v", usertext.ErrNotText)
		return nil
	}
	source, mark := string(data), rune(0)
	if c.typed {
		if !checkRuns(source, c) {
			return nil
		}
		source, mark = markTabs(source)
	}
	if strings.HasPrefix(strings.TrimSpace(source), "{") {
		// JSON may be indented with tabs, YAML may not.
		source = strings.ReplaceAll(source, "\t", " ")
	}
	root := parseTree(source, c)
	if root != nil && mark != 0 {
		c.tabs = root.unmark(mark)
	}
	if root == nil || root.shape != mapping {
		reportSpaces(source, c)
	}
	return root
}

// oddSpaces are characters that look like a space, but do not separate anything in
// YAML, JSON and TOML. Web pages and word processors have them.
const oddSpaces = "\u00a0\u2002\u2003\u2007\u2009\u202f\u3000"

// OddSpace finds the first character that looks like a space and does not separate
// anything in YAML, JSON and TOML. That is often why a document cannot be read. The line
// is 0 if there is none.
func OddSpace(text string) (line, column int, char rune) {
	i := strings.IndexAny(text, oddSpaces)
	if i < 0 {
		return 0, 0, 0
	}
	before := text[:i]
	char, _ = utf8.DecodeRuneInString(text[i:])
	return 1 + strings.Count(before, "\n"), 1 + utf8.RuneCountInString(before[strings.LastIndex(before, "\n")+1:]), char
}

// reportSpaces names the first odd space of a document that cannot be read.
func reportSpaces(source string, c *collector) {
	if line, column, char := OddSpace(source); line > 0 {
		c.errorOnce("odd space", position{line, column}, "", "has a character here that only looks like a space (U+%04X); type a space", char)
	}
}

// parseTree calls the library, which can panic on unusual input.
func parseTree(source string, c *collector) (root *node) {
	defer func() {
		if recover() != nil {
			c.errorAt(position{1, 1}, "", "cannot be read as YAML or JSON; check brackets, quotes and indentation")
			root = nil
		}
	}()
	tokens := lexer.Tokenize(source)
	if !checkTokens(tokens, c) {
		return nil
	}
	tokens = slices.DeleteFunc(tokens, func(t *token.Token) bool { return t.Type == token.CommentType })
	rest, entries, err := stream(tokens).fillEmpty().liftPairs()
	if err != nil {
		reportSyntax(err, c)
		return nil
	}
	// A stored definition must load, whatever it costs: an earlier version may have accepted it.
	if c.typed && !rest.checkShape(c) {
		return nil
	}
	file, err := parser.Parse(token.Tokens(rest), 0, parser.AllowDuplicateMapKey())
	if err != nil {
		reportSyntax(err, c)
		return nil
	}
	var body ast.Node
	for _, doc := range file.Docs {
		if doc.Body == nil {
			continue
		}
		if body != nil {
			c.errorAt(positionOf(doc.Body), "", "holds a second document; keep one realm in a file")
			return nil
		}
		body = doc.Body
	}
	if body == nil {
		c.errorAt(position{1, 1}, "", "is empty; begin with `realm: NAME`")
		return nil
	}
	return entries.convert(body, c)
}

// checkTokens refuses documents that would make the parser recurse without bound. It
// also refuses features of YAML with which a definition means something else than it
// seems to.
func checkTokens(tokens token.Tokens, c *collector) bool {
	depth, ok := 0, true
	refuse := func(t *token.Token, format string, args ...any) {
		at := tokenPosition(t)
		// Several of these in one document are reported separately.
		c.errorOnce(fmt.Sprintf("token %d:%d", at.line, at.column), at, "", format, args...)
		ok = false
	}
	for _, t := range tokens {
		switch t.Type {
		case token.AliasType:
			refuse(t, "uses a YAML anchor, alias or merge (*); write the value out, or quote a text that begins with *, as in '*.eu'")
		case token.AnchorType, token.MergeKeyType:
			refuse(t, "uses a YAML anchor, alias or merge (%s); write the value out, or let durables share their rules through the key template", t.Value)
		case token.TagType, token.DirectiveType:
			refuse(t, "uses a YAML tag or directive (%s); remove it", t.Value)
		case token.MappingStartType, token.SequenceStartType:
			depth++
		case token.MappingEndType, token.SequenceEndType:
			depth--
		case token.SequenceEntryType, token.MappingKeyType, token.MappingValueType:
			// Block collections can only nest by moving to the right.
			if depth == 0 && t.Position.Column > 8*maxDepth && t.Type != token.MappingValueType {
				refuse(t, "nests too deeply; see the documentation for the shape of a definition")
				return false
			}
			if t.Type == token.MappingKeyType {
				refuse(t, "uses a complex YAML key (?); write `key: value`")
			}
		}
		if depth > maxDepth {
			refuse(t, "nests too deeply; see the documentation for the shape of a definition")
			return false
		}
	}
	return ok
}

func reportSyntax(err error, c *collector) {
	at, message := position{1, 1}, ""
	var syntax yaml.Error
	if errors.As(err, &syntax) {
		message = syntax.GetMessage() // Error would quote the document, in quadratic time
		if t := syntax.GetToken(); t != nil {
			at = tokenPosition(t)
		}
	} else {
		message = err.Error()
	}
	if strings.Contains(message, "'\t'") {
		c.errorAt(at, "", "is not valid YAML: a tab is here; type spaces")
		return
	}
	c.errorAt(at, "", "is not valid YAML or JSON: %s; check brackets, quotes and indentation here and in the line before", strings.TrimSpace(message))
}

// convert converts the library's nodes, and puts the lifted entries back.
func (l lifted) convert(n ast.Node, c *collector) *node {
	out := &node{at: positionOf(n)}
	switch n := n.(type) {
	case *ast.MappingNode:
		out.shape, out.flow = mapping, n.IsFlowStyle
		for _, value := range n.Values {
			for _, before := range l[value.Key.GetToken()] {
				out.entries = append(out.entries, l.convertEntry(before, c))
			}
			out.entries = append(out.entries, l.convertEntry(value, c))
		}
	case *ast.MappingValueNode:
		out.shape, out.entries = mapping, []entry{l.convertEntry(n, c)}
	case *ast.SequenceNode:
		out.shape, out.flow = sequence, n.IsFlowStyle
		for _, item := range n.Values {
			out.items = append(out.items, l.convert(item, c))
		}
	case *ast.StringNode:
		out.shape, out.text, out.plain = text, n.Value, n.Token.Type == token.StringType
	case *ast.LiteralNode:
		out.shape, out.text = text, n.Value.Value
	case *ast.IntegerNode:
		out.shape, out.text = integer, n.Token.Value
	case *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		out.shape, out.text = float, n.GetToken().Value
	case *ast.BoolNode:
		out.shape, out.text = boolean, n.Token.Value
	case *ast.NullNode, nil:
		out.shape = null
	default:
		c.errorAt(out.at, "", "uses a feature of YAML that is not supported (%s); write plain values", n.Type())
	}
	return out
}

func (l lifted) convertEntry(n *ast.MappingValueNode, c *collector) entry {
	e := entry{at: positionOf(n.Key), value: l.convert(n.Value, c)}
	switch key := n.Key.(type) {
	case *ast.StringNode:
		e.key = key.Value
	default:
		e.key = n.Key.GetToken().Value
	}
	if e.value.shape == null {
		e.value.at = e.at
	}
	return e
}

// positionOf returns where a node begins. For a block mapping that is its first key;
// the library returns the colon.
func positionOf(n ast.Node) position {
	switch n := n.(type) {
	case nil:
		return position{}
	case *ast.MappingNode:
		if !n.IsFlowStyle && len(n.Values) > 0 {
			return positionOf(n.Values[0].Key)
		}
	case *ast.MappingValueNode:
		return positionOf(n.Key)
	}
	if t := n.GetToken(); t != nil {
		return tokenPosition(t)
	}
	return position{}
}

func tokenPosition(t *token.Token) position {
	if t.Position == nil {
		return position{1, 1}
	}
	return position{t.Position.Line, t.Position.Column}
}

func badUTF8(data []byte) position {
	at := position{1, 1}
	for len(data) > 0 {
		r, size := utf8.DecodeRune(data)
		if r == utf8.RuneError && size == 1 {
			break
		}
		if at.column++; r == '\n' {
			at.line, at.column = at.line+1, 1
		}
		data = data[size:]
	}
	return at
}
