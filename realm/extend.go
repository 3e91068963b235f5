package realm

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// Addition is an endpoint that a realm is to have.
type Addition struct {
	Endpoint
	// Cluster gets the store of the endpoint, if no cluster has it. Empty: the store must exist.
	Cluster string
	// Definition has the keys of that store, without its name, as YAML or JSON. Empty: none.
	Definition string
}

// newStore returns the store that the addition describes, and its text.
func (a *Addition) newStore() (Store, item, error) {
	it := item{{key: "name", values: []string{a.Store}}}
	c := newCollector(source{file: "the definition of store " + a.Store})
	n := &node{shape: mapping}
	if strings.TrimSpace(a.Definition) != "" {
		n = readTree([]byte(a.Definition), c)
	}
	var s Store
	if n != nil {
		storeKeys.read(decoder{c}, &s)(n, "")
		if i := slices.IndexFunc(n.entries, func(e entry) bool { return e.key == "name" }); i >= 0 {
			c.errorAt(n.entries[i].at, "name", "is given separately; remove it here")
		}
		for _, e := range n.entries {
			it = append(it, pair{key: e.key, node: e.value})
		}
	}
	if c.errors > 0 {
		problems := c.sorted()
		return s, nil, (*Problems)(&problems)
	}
	s.Name = a.Store
	return s, it, nil
}

// Lacks reports whether the endpoint must be added. It returns an error if the realm has another one
// of that name, or cannot have it. Templates and a default durable that the addition does not name
// may be any.
func (r *Realm) Lacks(a *Addition) (bool, error) {
	c, store := r.Store(a.Store)
	switch {
	case store == nil && a.Cluster == "":
		return false, fmt.Errorf("there is no store %q for endpoint %s; name a cluster, to create it there; %s", a.Store, a.Name, didYouMean(a.Store, "stores", storeNames(r)))
	case store == nil && r.Cluster(a.Cluster) == nil:
		return false, fmt.Errorf("there is no cluster %q for store %s; %s", a.Cluster, a.Store, didYouMean(a.Cluster, "clusters", namesOf(r.Clusters)))
	case store != nil && a.Cluster != "" && c.Name != a.Cluster:
		return false, fmt.Errorf("store %s exists already, in cluster %s and not in %s", a.Store, c.Name, a.Cluster)
	}
	i := indexOf(r.Endpoints, a.Name)
	if i < 0 {
		return true, nil
	}
	differs := func(what, has, wants string) (bool, error) {
		return false, fmt.Errorf("endpoint %s exists already, with the %s %q and not %q; change it with perdure realm edit", a.Name, what, has, wants)
	}
	e := &r.Endpoints[i]
	sorted := func(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ", ") }
	switch {
	case e.Store != a.Store:
		return differs("store", e.Store, a.Store)
	case len(a.Templates) > 0 && sorted(e.Templates) != sorted(a.Templates):
		return differs("templates", sorted(e.Templates), sorted(a.Templates))
	case a.DefaultDurable != "" && e.DefaultDurable != a.DefaultDurable:
		return differs("default durable", e.DefaultDurable, a.DefaultDurable)
	}
	return false, nil
}

// Extend returns a document with further endpoints, which the realm must lack, and their stores. The
// rest of the text stays as it is. If the result is not valid, the error is a *Problems.
func Extend(file string, document []byte, list []*Addition) ([]byte, error) {
	r, err := Parse(file, document)
	if err != nil {
		return nil, err
	}
	want := r.Clone()
	stores := make([][]item, len(want.Clusters)) // by cluster
	var endpoints []item
	for _, a := range list {
		if _, s := want.Store(a.Store); s == nil {
			s, it, err := a.newStore()
			if err != nil {
				return nil, err
			}
			i := indexOf(want.Clusters, a.Cluster)
			want.Clusters[i].Stores = append(want.Clusters[i].Stores, s)
			stores[i] = append(stores[i], it)
		}
		want.Endpoints = append(want.Endpoints, a.Endpoint)
		it := item{{key: "name", values: []string{a.Name}}, {key: "store", values: []string{a.Store}}, {key: "templates", values: a.Templates, list: true}}
		if a.DefaultDurable != "" {
			it = append(it, pair{key: "default_durable", values: []string{a.DefaultDurable}})
		}
		endpoints = append(endpoints, it)
	}
	if err := want.Validate(); err != nil {
		return nil, err
	}
	text, mark := strings.CutPrefix(string(document), "\ufeff")
	windows := strings.Contains(text, "\r\n") && strings.Count(text, "\r\n") == strings.Count(text, "\n")
	if windows { // the YAML library counts other lines there
		text = strings.ReplaceAll(text, "\r\n", "\n")
	}
	for i := range stores {
		if len(stores[i]) > 0 {
			text = addItems(text, stores[i], "clusters", i, "stores")
		}
	}
	text = addItems(text, endpoints, "", 0, "endpoints")
	if windows {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if mark {
		text = "\ufeff" + text
	}
	if again, err := Parse(file, []byte(text)); err != nil || !again.equal(want) {
		return nil, fmt.Errorf("the text of the realm definition has an unusual form, in which nothing can be added; add endpoint %s with perdure realm edit", list[0].Name)
	}
	return []byte(text), nil
}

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

// addItems adds items to the list with a key: of the whole document or, if in is not empty, of an
// element of another list. The caller checks the result, because a text can have any form.
func addItems(text string, items []item, in string, at int, key string) string {
	root := readTree([]byte(text), newCollector(source{}))
	if root == nil {
		return text
	}
	parent := root
	if in != "" {
		list := root.child(in)
		if list == nil || at >= len(list.items) {
			return text
		}
		parent = list.items[at]
	}
	list := parent.child(key)
	switch {
	case list != nil && list.flow:
		return addInBrackets(text, list, items, "")
	case parent.flow && list == nil:
		return addInBrackets(text, parent, items, key)
	case parent.flow:
		return text
	}
	lines := strings.SplitAfter(text, "\n")
	indent := strings.Repeat(" ", parent.at.column-1)
	var added strings.Builder
	line := 0 // after which the new lines follow
	switch {
	case list == nil:
		line = endOf(lines, root, parent, parent.at.column)
		added.WriteString(indent + key + ":\n")
		indent += "  "
	case len(list.items) == 0:
		line = list.at.line
		indent += "  "
	default:
		dash := dashOf(lines, list.items[0].at.line)
		if dash < 0 {
			return text
		}
		line, indent = endOf(lines, root, list, dash+1), strings.Repeat(" ", dash)
	}
	for _, it := range items {
		added.WriteString(indent + "- " + it.text(false) + "\n")
	}
	if line > 0 && !strings.HasSuffix(lines[line-1], "\n") {
		lines[line-1] += "\n"
	}
	return strings.Join(slices.Insert(lines, line, added.String()), "")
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
func addInBrackets(text string, n *node, items []item, key string) string {
	var last *token.Token // before the closing bracket
	depth, inside := 0, false
	for _, t := range lexer.Tokenize(text) {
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
			return insertAfter(text, last, tokenPosition(t), items, key)
		}
		if inside && t.Type != token.CommentType {
			last = t
		}
	}
	return text
}

func insertAfter(text string, last *token.Token, closing position, items []item, key string) string {
	lines := strings.SplitAfter(text, "\n")
	at := closing
	before := []rune(lines[at.line-1])[:at.column-1]
	// The new text follows the last element directly, so that its comma does.
	for strings.TrimSpace(string(before)) == "" && at.line > tokenPosition(last).line {
		at.line--
		before = []rune(strings.TrimRight(lines[at.line-1], "\n"))
	}
	kept := strings.TrimRight(string(before), " \t")
	rest := string([]rune(lines[at.line-1])[len([]rune(kept)):])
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
	lines[at.line-1] = kept + begin + added + rest
	return strings.Join(lines, "")
}
