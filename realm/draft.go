package realm

import (
	"bytes"
	"slices"
)

// Draft is a document that grows by one [Addition] after the other. It remembers what it has read. So a
// step reads the text once, or not at all if it adds lines like those of the step before. A draft does
// not change.
type Draft struct {
	Realm    *Realm // as [Read] returns it, but problems in it may name an earlier line
	Document []byte // as Read returns it

	root *node           // of Document; nil if that must be read again
	ends map[int]listEnd // of the lists that the last reading has found with the lines that were added
	room int             // bytes that can be added without reaching a limit of Read
}

// NewDraft returns the draft of a stored document. It has the form that [Portable] gives.
func NewDraft(file string, stored []byte) (*Draft, error) {
	if !doubtful.Match(stored) {
		if d, err := readDraft(file, stored, nil); err == nil {
			return d, nil
		}
	}
	return readDraft(file, Portable(stored), nil)
}

func readDraft(file string, data []byte, ends map[int]listEnd) (*Draft, error) {
	c := newCollector(source{file: file})
	r, document, err := read(data, c)
	if err != nil {
		return nil, err
	}
	d := &Draft{Realm: r, Document: document}
	if bytes.Equal(document, data) && !bytes.ContainsAny(data, "\t\r\ufeff") { // otherwise the places are those in another text
		d.root, d.ends, d.room = c.root, ends, min(MaxDocument-len(data), maxTokens-c.tokens)
	}
	return d, nil
}

// Extend adds endpoints, which the realm must lack, and their stores. It observes the limits of [Read].
func (d *Draft) Extend(list []*Addition) (*Draft, error) {
	want, groups, err := d.Realm.with(list)
	if err != nil {
		return nil, err
	}
	if next := d.continued(want, groups); next != nil {
		return next, nil
	}
	text, ends := addGroups(d.Document, d.root, groups)
	next, err := readDraft(d.Realm.source.file, text, ends)
	if err == nil && next.Realm.equal(want) {
		return next, nil
	}
	if stored, wrong := Parse("", text); err != nil && (len(text) > MaxDocument || wrong == nil && stored.equal(want)) {
		return nil, err // the text is right, but beyond a limit
	}
	return nil, unusualForm(list)
}

// continued returns the next draft if it needs no reading, and otherwise nil. A reading has shown what
// the last line of a list means. A line below it that differs only in plain names means the same.
func (d *Draft) continued(want *Realm, groups []group) *Draft {
	e := &edit{text: string(d.Document)}
	for _, g := range groups {
		end, known := d.ends[g.list]
		if !known || slices.ContainsFunc(g.items, func(it item) bool { return !it.like(end.last) }) {
			return nil
		}
		e.insertLines(end.offset, "", end.indent, g)
	}
	for list, end := range d.ends { // result finds the new place of each
		if !slices.ContainsFunc(groups, func(g group) bool { return g.list == list }) {
			e.insertions = append(e.insertions, insertion{offset: end.offset, list: list, end: &end})
		}
	}
	text, ends := e.result()
	room := d.room - (len(text) - len(d.Document))
	if room < 0 {
		return nil
	}
	want.source = d.Realm.source // it tells which keys the document has, and the new lines have no others
	return &Draft{Realm: want, Document: []byte(text), ends: ends, room: room}
}

// like reports whether an item has only plain names, and otherwise the text of another one.
func (it item) like(other item) bool {
	return slices.EqualFunc(it, other, func(a, b pair) bool {
		if a.node != nil && b.node != nil {
			return a.key == b.key && a.node.inBrackets(quote) == b.node.inBrackets(quote)
		}
		return a.key == b.key && a.node == b.node && !slices.ContainsFunc(a.values, func(name string) bool { return !plainText.MatchString(name) })
	})
}
