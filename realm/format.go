package realm

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// maxFlow is the longest line, in characters, for a collection in brackets. Longer ones get a line
// for each element.
const maxFlow = 140

// Format returns a definition in its canonical form: keys in the order of the documentation, two
// spaces for each level, no unnecessary quotes, UTF-8 and line feeds. It keeps comments, single empty
// lines, and brackets that fit on a line. A JSON document stays JSON. The result has the same
// meaning. Short forms remain. Errors of the definition are those of [ReadOffline].
func Format(file string, data []byte) ([]byte, error) {
	r, document, err := ReadOffline(file, data)
	if err != nil {
		return nil, err
	}
	typed, _ := decodeText(data) // ReadOffline has decoded both
	text, _ := decodeText(document)
	if out, err := canonicalAfter(text, Site{}.collector(""), func(*node) bool { return true }); err == nil {
		again, stored, err := ReadOffline(file, out)
		if err == nil && again.equal(r) && bytes.Equal(stored, out) && slices.Equal(commentsOf(string(typed)), commentsOf(string(out))) {
			return out, nil
		}
	}
	return nil, fmt.Errorf("realm: %s cannot be formatted without a change of its meaning or comments; move comments to lines of their own", cmp.Or(file, "the definition"))
}

var errUnusual = errors.New("its text has an unusual form; write the long forms")

// canonicalAfter returns the canonical form of a valid document, after a change of its tree. change reports whether it has
// succeeded. The caller checks the result, because a text can have any form.
func canonicalAfter(text []byte, c *collector, change func(root *node) bool) (out []byte, err error) {
	known, turn := knownKeys(), turnOf(text)
	turn.Lock()
	defer turn.Unlock()
	defer func() {
		if recover() != nil { // the lexer can panic, and can report places outside of the text
			out, err = nil, errUnusual
		}
	}()
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	root, f, isJSON := readTree(text, c), &formatter{}, json.Valid(text)
	if root == nil {
		return nil, errUnusual
	}
	if !isJSON {
		f.readComments(string(text), root)
	}
	if !change(root) {
		return nil, errUnusual
	}
	if isJSON {
		f.json(root, known, 0)
		f.WriteByte('\n')
	} else {
		f.document(root, known)
	}
	return []byte(f.String()), nil
}

// formatter writes a document. Comments belong to slots: the places where a line begins with a key
// or an item.
type formatter struct {
	strings.Builder
	slots  []*slot         // in the order of the document
	byNode map[*node]*slot // of values and items
	header []comment       // before all
}

type slot struct {
	at    position // column of the key, or of the dash
	space bool     // an empty line is before it
	head  []comment
	line  string // the comment behind it
	foot  []comment
	used  bool // the formatter has asked for it
}

// slot returns the slot of a value or item. A node that had no line of its own gets an empty one.
func (f *formatter) slot(n *node) *slot {
	if f.byNode[n] == nil {
		f.byNode[n] = &slot{}
	}
	f.byNode[n].used = true
	return f.byNode[n]
}

type comment struct {
	text  string
	space bool
}

// readComments assigns every comment to a slot.
func (f *formatter) readComments(source string, root *node) {
	lines := strings.Split(source, "\n")
	empty := func(line int) bool { return line > 1 && strings.TrimSpace(lines[line-2]) == "" }
	f.byNode = map[*node]*slot{}
	tokens := tokensOf(source)
	opened := openedByComments(tokens)
	dashes := map[int]int{} // line to column
	for _, t := range tokens {
		if _, ok := dashes[t.Position.Line]; t.Type == token.SequenceEntryType && !ok {
			dashes[t.Position.Line] = t.Position.Column
		}
	}
	f.addSlots(root, opened, dashes)
	for _, s := range f.slots {
		s.space = empty(s.at.line)
	}
	ended := map[[2]int]int{} // by next slot and column; searching for each comment would take quadratic time
	for _, t := range tokens {
		if t.Type != token.CommentType {
			continue
		}
		runes := []rune(lines[t.Position.Line-1])
		line, column := t.Position.Line, min(t.Position.Column, len(runes)+1)
		c := comment{strings.TrimRight("#"+t.Value, " \r"), empty(line)}
		if typed := strings.TrimRight(string(runes[column-1:]), " \t\r"); strings.ReplaceAll(typed, "\t", " ") == c.text {
			c.text = typed
		}
		next := f.last(line, math.MaxInt) + 1
		switch behind := strings.TrimSpace(string(runes[:column-1])) != ""; {
		case behind && next > 0 && f.slots[next-1].line == "":
			f.slots[next-1].line = c.text
		case behind && next > 0:
			f.slots[next-1].foot = append(f.slots[next-1].foot, c)
		case next < len(f.slots) && column <= f.slots[next].at.column || next == 0:
			f.slots[next].head = append(f.slots[next].head, c)
		default: // it ends the collection before it
			i, found := ended[[2]int{next, column}]
			if !found {
				i = max(0, f.last(line, column))
				ended[[2]int{next, column}] = i
			}
			f.slots[i].foot = append(f.slots[i].foot, c)
		}
	}
	if first := f.slots[0]; first.space && len(first.head) > 0 {
		f.header, first.head = first.head, nil
	}
}

// last returns the last slot that begins in a line or before it, and no further right than column.
// Without one it is -1.
func (f *formatter) last(line, column int) int {
	i := sort.Search(len(f.slots), func(i int) bool { return f.slots[i].at.line > line }) - 1
	for i >= 0 && f.slots[i].at.column > column {
		i--
	}
	return i
}

// openedByComments returns the places of collections in brackets that contain comments, so that they
// cannot be on one line.
func openedByComments(tokens token.Tokens) map[position]bool {
	found := map[position]bool{}
	var open []position
	for _, t := range tokens {
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, tokenPosition(t))
		case token.MappingEndType, token.SequenceEndType:
			open = open[:max(0, len(open)-1)]
		case token.CommentType:
			for _, at := range open {
				found[at] = true
			}
		}
	}
	return found
}

// addSlots finds the slots below n, and decides which collections stay in brackets.
func (f *formatter) addSlots(n *node, opened map[position]bool, dashes map[int]int) {
	n.flow = n.flow && len(f.slots) > 0 && !opened[n.at]
	if n.flow {
		return
	}
	add := func(n *node, at position) {
		s := &slot{at: at}
		f.slots, f.byNode[n] = append(f.slots, s), s
	}
	for _, e := range n.entries {
		add(e.value, e.at)
		f.addSlots(e.value, opened, dashes)
	}
	for _, item := range n.items {
		at := item.at
		if dash, ok := dashes[at.line]; ok {
			at.column = dash
		}
		add(item, at)
		f.addSlots(item, opened, dashes)
	}
}

func (f *formatter) document(root *node, known *schema) {
	f.comments(f.header, 0)
	if len(f.header) > 0 {
		f.WriteByte('\n')
	}
	f.fields(root, known, 0)
	for _, s := range f.slots {
		if s.used {
			continue
		}
		if s.line != "" { // of a short form that means nothing, such as endpoint: false
			s.head = append(s.head, comment{text: s.line})
		}
		f.comments(append(s.head, s.foot...), 0)
	}
}

func (f *formatter) comments(list []comment, indent int) {
	for _, c := range list {
		f.emptyLine(c.space)
		f.WriteString(strings.Repeat("  ", indent) + c.text + "\n")
	}
}

// emptyLine writes an empty line, except at the beginning.
func (f *formatter) emptyLine(wanted bool) {
	if wanted && f.Len() > 0 && !strings.HasSuffix(f.String(), "\n\n") {
		f.WriteByte('\n')
	}
}

// sorted returns the entries of a mapping in the order of the documentation.
func sorted(n *node, known *schema) []entry {
	list := slices.Clone(n.entries)
	slices.SortStableFunc(list, func(a, b entry) int { return cmp.Compare(known.order(a.key), known.order(b.key)) })
	return list
}

// fields writes the entries of a mapping, each on a line.
func (f *formatter) fields(n *node, known *schema, indent int) {
	for _, e := range sorted(n, known) {
		s := f.slot(e.value)
		f.comments(s.head, indent)
		f.emptyLine(s.space)
		f.field(e, s, known, indent)
	}
}

// field writes an entry, without the comments before it.
func (f *formatter) field(e entry, s *slot, known *schema, indent int) {
	f.WriteString(strings.Repeat("  ", indent) + quote(e.key) + ":")
	f.value(e.value, s.line, known.of(e.key), indent+1)
	f.comments(s.foot, indent)
}

// value writes what follows a key or a dash, to the end of the line and below it.
func (f *formatter) value(n *node, behind string, known *schema, indent int) {
	if behind != "" {
		behind = " " + behind
	}
	block := n.shape == mapping && len(n.entries) > 0 || n.shape == sequence && len(n.items) > 0
	if !block || fits(n, known, indent) {
		one := inline(n, known)
		if one != "" {
			one = " " + one
		}
		f.WriteString(one + behind + "\n")
		return
	}
	f.WriteString(behind + "\n")
	if n.shape == mapping {
		f.fields(n, known, indent)
		return
	}
	for _, item := range n.items {
		f.item(item, known.of(""), indent)
	}
}

// fits reports whether a collection in brackets stays on one line.
func fits(n *node, known *schema, indent int) bool {
	return n.flow && utf8.RuneCountInString(inline(n, known))+2*indent <= maxFlow
}

// item writes an item of a list. A mapping begins behind the dash.
func (f *formatter) item(n *node, known *schema, indent int) {
	s := f.slot(n)
	if n.shape != mapping || len(n.entries) == 0 || fits(n, known, indent) {
		f.comments(s.head, indent)
		f.emptyLine(s.space)
		f.WriteString(strings.Repeat("  ", indent) + "-")
		f.value(n, s.line, known, indent+1)
		f.comments(s.foot, indent)
		return
	}
	entries := sorted(n, known)
	first := f.slot(entries[0].value)
	f.comments(s.head, indent)
	f.comments(first.head, indent)
	f.emptyLine(s.space)
	if s.line != "" {
		f.WriteString(strings.Repeat("  ", indent) + s.line + "\n")
	}
	first.head, first.space = nil, false
	inner := &formatter{byNode: f.byNode}
	inner.fields(n, known, indent+1)
	f.WriteString(strings.Repeat("  ", indent) + "- " + strings.TrimPrefix(inner.String(), strings.Repeat("  ", indent+1)))
	f.comments(s.foot, indent)
}

// plainScalar matches text that needs no quotes if the user wrote none.
var plainScalar = regexp.MustCompile(`^[\p{L}0-9][^\x00-\x1f\x7f:#,\[\]{}"'&*!|>%@` + "`" + `]*$`)

// inline returns a value on one line.
func inline(n *node, known *schema) string {
	switch n.shape {
	case null:
		return ""
	case text:
		if n.plain && plainScalar.MatchString(n.text) {
			return n.text
		}
		return quote(n.text)
	case mapping:
		parts := make([]string, 0, len(n.entries))
		for _, e := range sorted(n, known) {
			parts = append(parts, strings.TrimRight(quote(e.key)+": "+inline(e.value, known.of(e.key)), " "))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case sequence:
		parts := make([]string, len(n.items))
		for i, item := range n.items {
			parts[i] = inline(item, known.of(""))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return n.text
}

// json writes a value of a JSON document.
func (f *formatter) json(n *node, known *schema, indent int) {
	begin := "\n" + strings.Repeat("  ", indent+1)
	end := "\n" + strings.Repeat("  ", indent)
	str := func(s string) {
		var b bytes.Buffer
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false)
		_ = e.Encode(s) // a string can always be encoded
		f.Write(bytes.TrimSpace(b.Bytes()))
	}
	switch {
	case n.shape == null:
		f.WriteString("null")
	case n.shape == text:
		str(n.text)
	case n.shape == mapping && len(n.entries) > 0:
		for i, e := range sorted(n, known) {
			f.WriteString(string("{,"[min(i, 1)]) + begin)
			str(e.key)
			f.WriteString(": ")
			f.json(e.value, known.of(e.key), indent+1)
		}
		f.WriteString(end + "}")
	case n.shape == sequence && len(n.items) > 0:
		for i, item := range n.items {
			f.WriteString(string("[,"[min(i, 1)]) + begin)
			f.json(item, known.of(""), indent+1)
		}
		f.WriteString(end + "]")
	default:
		f.WriteString(inline(n, known))
	}
}

// tokensOf returns the tokens of a document. With spaces in place of tabs, the library finds each at its position.
func tokensOf(source string) token.Tokens {
	return lexer.Tokenize(strings.ReplaceAll(source, "\t", " "))
}

// commentsOf returns the comments of a document, sorted.
func commentsOf(source string) []string {
	var list []string
	for _, t := range tokensOf(strings.TrimPrefix(source, "\ufeff")) {
		if t.Type == token.CommentType {
			list = append(list, strings.TrimSpace(t.Value))
		}
	}
	slices.Sort(list)
	return list
}
