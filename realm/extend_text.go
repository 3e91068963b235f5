package realm

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// item is an element of a list that is added.
type item []pair

type pair struct {
	key    string
	values []string
	list   bool
	node   *node // instead of values
}

// text returns the item in brackets, as YAML or as JSON. YAML permits both there.
func (it item) text(asJSON bool) string {
	scalar := quote
	if asJSON {
		scalar = func(s string) string {
			b, _ := json.Marshal(s) // a string can always be encoded
			return string(b)
		}
	}
	parts := make([]string, len(it))
	for i, p := range it {
		values := make([]string, len(p.values))
		for j, v := range p.values {
			values[j] = scalar(v)
		}
		value := strings.Join(values, ", ")
		if p.list {
			value = "[" + value + "]"
		}
		if p.node != nil {
			value = p.node.inBrackets(scalar)
		}
		key := p.key
		if asJSON {
			key = scalar(key)
		}
		parts[i] = key + ": " + value
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// inBrackets returns the text of a node, which YAML permits everywhere.
func (n *node) inBrackets(quoted func(string) string) string {
	var parts []string
	switch n.shape {
	case text:
		return quoted(n.text)
	case sequence:
		for _, it := range n.items {
			parts = append(parts, it.inBrackets(quoted))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case mapping:
		for _, e := range n.entries {
			parts = append(parts, quoted(e.key)+": "+e.value.inBrackets(quoted))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case null:
		return "null"
	}
	return n.text // a number, true or false
}

// edit collects insertions into a text. All their places are those in that text, so one tree serves them all.
type edit struct {
	text       string
	lines      []string
	root       *node
	insertions []insertion
}

type insertion struct {
	offset int
	text   string
	list   int      // as in a group
	end    *listEnd // nil unless the text consists of lines
}

// listEnd is the place behind the lines that a list has got.
type listEnd struct {
	offset int
	indent string // of their dashes
	last   item
}

// offset returns where a line begins. Lines count from 0 here.
func (e *edit) offset(line int) (n int) {
	for _, l := range e.lines[:line] {
		n += len(l)
	}
	return n
}

// result returns the text with the insertions, and the ends of lists in it. Insertions at one place keep
// their order.
func (e *edit) result() (string, map[int]listEnd) {
	slices.SortStableFunc(e.insertions, func(a, b insertion) int { return cmp.Compare(a.offset, b.offset) })
	var out strings.Builder
	done, ends := 0, map[int]listEnd{}
	for _, in := range e.insertions {
		out.WriteString(e.text[done:in.offset])
		if in.end != nil && out.Len() > 0 && !strings.HasSuffix(out.String(), "\n") {
			out.WriteByte('\n')
		}
		out.WriteString(in.text)
		if done = in.offset; in.end != nil {
			ends[in.list] = listEnd{out.Len(), in.end.indent, in.end.last}
		}
	}
	out.WriteString(e.text[done:])
	return out.String(), ends
}

// addItems adds items to the list that a mapping has under a key. It adds nothing if the text has an
// unusual form.
func (e *edit) addItems(parent *node, key string, g group) {
	list := parent.child(key)
	switch {
	case list != nil && list.flow:
		e.addInBrackets(list, g.items, "")
	case parent.flow && list == nil:
		e.addInBrackets(parent, g.items, key)
	case !parent.flow:
		e.addLines(parent, key, g)
	}
}

// addLines is addItems for a list without brackets.
func (e *edit) addLines(parent *node, key string, g group) {
	lines, root, list := e.lines, e.root, parent.child(key)
	indent := strings.Repeat(" ", parent.at.column-1)
	head, line := "", 0 // the new lines follow after line
	switch {
	case list == nil:
		line = endOf(lines, root, parent, parent.at.column)
		head = indent + key + ":\n"
		indent += "  "
	case len(list.items) == 0:
		line = list.at.line
		indent += "  "
	default:
		dash := dashOf(lines, list.items[0].at.line)
		if dash < 0 {
			return
		}
		line, indent = endOf(lines, root, list, dash+1), strings.Repeat(" ", dash)
	}
	e.insertLines(e.offset(line), head, indent, g)
}

// insertLines inserts head, and then a line for each item.
func (e *edit) insertLines(offset int, head, indent string, g group) {
	added, end := []byte(head), &listEnd{indent: indent}
	for _, it := range g.items {
		added, end.last = append(added, indent+"- "+it.text(false)+"\n"...), it
	}
	e.insertions = append(e.insertions, insertion{offset, string(added), g.list, end})
}

// dashOf returns how far the dash of an item is from the left, or -1. The dash may be on a line before the
// item.
func dashOf(lines []string, line int) int {
	for ; line > 0; line-- {
		text := strings.TrimSpace(lines[line-1])
		if strings.HasPrefix(text, "-") {
			return strings.IndexByte(lines[line-1], '-')
		}
	}
	return -1
}

// child returns the value of a key, or nil.
func (n *node) child(key string) *node {
	for _, e := range n.entries {
		if e.key == key {
			return e.value
		}
	}
	return nil
}

// endOf returns the last line of n. Comments behind it belong to n if they are further right than
// column.
func endOf(lines []string, root, n *node, column int) int {
	last := len(lines)
	if next := root.after(n, position{}); next.line > 0 {
		last = next.line - 1
	}
	for ; last > 0; last-- {
		line := strings.TrimSpace(lines[last-1])
		comment := strings.HasPrefix(line, "#") && strings.IndexByte(lines[last-1], '#') < column
		if line != "" && line != "-" && line != "..." && !comment {
			break
		}
	}
	return last
}

// after returns where the element behind target begins. next is the one behind n. The result is zero
// if there is none, or if target is not in n.
func (n *node) after(target *node, next position) position {
	children := make([]*node, 0, len(n.entries)+len(n.items))
	begins := make([]position, 0, cap(children)+1)
	for _, e := range n.entries {
		children, begins = append(children, e.value), append(begins, e.at)
	}
	for _, it := range n.items {
		children, begins = append(children, it), append(begins, it.at)
	}
	begins = append(begins, next)
	for i, c := range children {
		if c == target {
			return begins[i+1]
		}
		if found := c.after(target, begins[i+1]); found.line > 0 {
			return found
		}
	}
	return position{}
}

// addInBrackets adds items at the end of a list in brackets or, with a key, a new list at the end of
// a mapping in brackets.
func (e *edit) addInBrackets(n *node, items []item, key string) {
	var last *token.Token // before the closing bracket
	depth, inside := 0, false
	for _, t := range lexer.Tokenize(e.text) {
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			inside = inside || tokenPosition(t) == n.at
			if inside {
				depth++
			}
		case token.MappingEndType, token.SequenceEndType:
			if inside {
				depth--
			}
		}
		if inside && depth == 0 {
			e.insertAfter(last, tokenPosition(t), items, key)
			return
		}
		if inside && t.Type != token.CommentType {
			last = t
		}
	}
}

func (e *edit) insertAfter(last *token.Token, closing position, items []item, key string) {
	lines, at := e.lines, closing
	before := []rune(lines[at.line-1])[:at.column-1]
	// The new text follows the last element directly, so that its comma does.
	for strings.TrimSpace(string(before)) == "" && at.line > tokenPosition(last).line {
		at.line--
		before = []rune(strings.TrimRight(lines[at.line-1], "\n"))
	}
	kept := strings.TrimRight(string(before), " \t")
	between := " "
	if at.line != closing.line {
		first := lines[at.line-1]
		between = "\n" + first[:len(first)-len(strings.TrimLeft(first, " \t"))]
	}
	begin := "," + between
	switch last.Type {
	case token.SequenceStartType, token.MappingStartType:
		begin = strings.TrimPrefix(between, " ")
	case token.CollectEntryType:
		begin = between
	}
	parts := make([]string, len(items))
	for i, it := range items {
		parts[i] = it.text(true)
	}
	added := strings.Join(parts, ","+between)
	if key != "" {
		added = `"` + key + `": [` + strings.Join(parts, ", ") + "]"
	}
	e.insertions = append(e.insertions, insertion{offset: e.offset(at.line-1) + len(kept), text: begin + added})
}
