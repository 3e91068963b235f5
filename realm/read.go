package realm

import (
	"bytes"
	"cmp"
	"errors"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/internal/usertext"
)

// Read reads a definition as a user saved or typed it. Its errors are those of [Parse].
//
// Read also returns the document to store. That is data itself, if [Parse] reads the
// same realm from it. Otherwise Read rewrites the document, because servers and tools
// of every version read stored documents with Parse. Comments remain.
//
// Read knows no servers, so it refuses a cluster without services. See [Site.Read] and [ReadOffline].
func Read(file string, data []byte) (*Realm, []byte, error) { return Site{}.Read(file, data) }

// Read is like the function [Read], and also gives services to clusters that list none. The document to
// store has no short forms.
func (s Site) Read(file string, data []byte) (*Realm, []byte, error) {
	return read(data, s.withOpenChoices().collector(file))
}

// ReadOffline is [Read] for a document that a server will read again. It accepts a cluster without
// services, and leaves it so. The document that it returns keeps its short forms.
func ReadOffline(file string, data []byte) (*Realm, []byte, error) {
	return Site{offline: true, SafeDefaults: true}.Read(file, data)
}

// collector returns a collector for a document that a user gives to the site.
func (s Site) collector(file string) *collector {
	c := newCollector(source{file: file})
	c.typed, c.site = true, s
	return c
}

func read(data []byte, c *collector) (*Realm, []byte, error) {
	r, text, err := readTyped(data, c)
	if err != nil {
		return nil, nil, err
	}
	switch {
	case r.source.short && c.site.offline:
		return r, data, nil
	case r.source.short, len(c.madeSafe) > 0 && !c.site.offline:
		document, err := c.rewrite(r, text)
		if err != nil {
			c.errorAt(position{1, 1}, "", "cannot be stored with its short forms written out: %v", err)
			r, err = r.settle(c)
		}
		return r, document, err
	}
	same := bytes.Equal(text, data)
	if same && len(c.respelled) == 0 && !c.tabs {
		return r, data, nil
	}
	documents := [][]byte{data}
	if !same {
		documents = append(documents, text)
	}
	if len(c.respelled) > 0 {
		documents = append(documents, c.respell(text))
	}
	for _, document := range documents {
		asStored := newCollector(source{file: c.source.file})
		asStored.site = c.site.later()
		if stored, err := parse(document, asStored); err == nil && stored.equal(r) {
			return r, document, nil
		}
	}
	if !c.rewritten {
		if document, err := c.rewrite(r, text); err == nil {
			return r, document, nil
		}
	}
	document, err := Marshal(r)
	return r, document, err
}

// later returns the site under which the document that s returns is read again. One that was read offline still lacks its defaults.
func (s Site) later() Site {
	return Site{getsWriter: s.getsWriter, offline: s.offline, SafeDefaults: s.offline && s.SafeDefaults}
}

// rewrite returns the document to store for r, which was read from text. It has the canonical form, with
// the comments and without short forms.
func (c *collector) rewrite(r *Realm, text []byte) ([]byte, error) {
	tree := c.site.collector("")
	long, err := canonicalAfter(text, tree, func(root *node) bool {
		if !expand(root, tree) {
			return false
		}
		if !c.site.offline {
			for _, choice := range c.madeSafe {
				choice.write(root, true)
			}
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	again := c.site.later().collector("")
	again.rewritten = true
	stored, document, err := read(long, again)
	if problems, ok := errors.AsType[*Problems](err); ok {
		return nil, errors.New("it " + (*problems)[slices.IndexFunc(*problems, func(p Problem) bool { return !p.Warning })].Message)
	}
	if err != nil || !stored.equal(r) {
		return nil, cmp.Or(err, errUnusual)
	}
	return document, nil
}

// readTyped reads a definition as a user saved it, and returns its text in UTF-8.
func readTyped(data []byte, c *collector) (*Realm, []byte, error) {
	c.typed = true
	text, err := decodeText(data)
	if err != nil {
		c.errorAt(position{1, 1}, "", "%s", err)
		r, err := (&Realm{}).settle(c)
		return r, nil, err
	}
	r, err := parse(text, c)
	return r, text, err
}

// Portable rewrites a stored document, if necessary, so that [Read] reads the same
// realm from it as [Parse]. Documents that older versions stored may have numbers
// and tabs that the two read differently, or a form beyond the limits of Read.
func Portable(document []byte) []byte {
	typed, _, refused := readTyped(document, newCollector(source{}))
	if refused == nil && !doubtful.Match(document) {
		return document
	}
	stored, err := Parse("", document)
	if err != nil {
		return document
	}
	if refused == nil && typed.equal(stored) {
		return document
	}
	if text, err := Marshal(stored); err == nil {
		return text
	}
	return document
}

// doubtful matches text that Read and Parse may read differently: tabs, line ends, and
// zeros before a number.
var doubtful = regexp.MustCompile(`[\t\r]|(?:^|[^0-9A-Za-z_.])0[0-9]`)

// equal reports whether two realms have the same definition.
func (r *Realm) equal(other *Realm) bool {
	a, b := *r, *other
	a.source, a.warnings, b.source, b.warnings = source{}, nil, source{}, nil
	return reflect.DeepEqual(a, b)
}

// decodeText returns UTF-8 with line feeds, as YAML reads the ends of lines. Invalid
// UTF-8 is reported later, with its place.
func decodeText(data []byte) ([]byte, error) {
	if len(data) > 2*MaxDocument+len("\ufeff") {
		return data, nil // it is too large, and is refused later
	}
	text, err := usertext.Decode(data)
	if err != nil {
		return data, nil // the parser names the line
	}
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))), nil
}

// respelling is a value that the user typed in another form than the stored one.
type respelling struct {
	at       position
	old, new string
}

// spelling returns the stored form of a scalar.
func (d decoder) spelling(n *node, stored func(string) string) string {
	if !d.typed {
		return n.text
	}
	value := stored(n.text)
	if value != n.text || n.shape == text {
		d.respelled = append(d.respelled, respelling{n.at, n.text, value})
	}
	return value
}

// respell returns the document with its values in the stored form. It does not change
// values that are not at their recorded position; the caller notices that.
func (c *collector) respell(text []byte) []byte {
	var out strings.Builder
	next := 0 // index of the next respelled value; they are in the order of the document
	for i, line := range strings.SplitAfter(string(text), "\n") {
		column := 1
		for ; next < len(c.respelled) && c.respelled[next].at.line == i+1; next++ {
			r := c.respelled[next]
			for ; column < r.at.column && line != ""; column++ {
				_, n := utf8.DecodeRuneInString(line)
				out.WriteString(line[:n])
				line = line[n:]
			}
			for _, quote := range []string{"", `"`, "'"} {
				old := quote + r.old + quote
				if after, found := strings.CutPrefix(line, old); found {
					if digits.MatchString(r.new) {
						quote = "" // stored numbers have no quotes
					}
					out.WriteString(quote + r.new + quote)
					line, column = after, column+utf8.RuneCountInString(old)
					break
				}
			}
		}
		out.WriteString(line)
	}
	return []byte(out.String())
}
