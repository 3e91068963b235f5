package realm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxProblems limits how many problems are reported for one document.
const maxProblems = 100

// maxErrors is the number of errors after which reading a document ends.
const maxErrors = 1000

// tooManyErrors is the panic with which a collector ends the reading.
type tooManyErrors struct{}

// Problem is one error or warning about a definition.
type Problem struct {
	File    string // as given to Parse; may be empty
	Line    int    // from 1 on; 0 if the definition has no document
	Column  int    // from 1 on, in characters
	Path    string // such as clusters[0].stores[1].byte_limit
	Message string // what is wrong; what to do
	Warning bool   // permitted, but probably a mistake
}

// String returns FILE:LINE:COL: PATH: what is wrong; what to do.
func (p Problem) String() string {
	var b strings.Builder
	if p.File != "" {
		b.WriteString(p.File)
		b.WriteByte(':')
	}
	if p.Line > 0 {
		fmt.Fprintf(&b, "%d:%d:", p.Line, p.Column)
	}
	if b.Len() > 0 {
		b.WriteByte(' ')
	}
	b.WriteString(p.Path)
	b.WriteString(": ")
	if p.Warning {
		b.WriteString("warning: ")
	}
	b.WriteString(p.Message)
	return b.String()
}

// Problems is the error that lists all problems of a definition, in the order of
// the document. It may also contain warnings, which alone are not an error.
type Problems []Problem

// Error returns one problem a line.
func (p *Problems) Error() string {
	lines := make([]string, len(*p))
	for i, problem := range *p {
		lines[i] = problem.String()
	}
	return strings.Join(lines, "\n")
}

type position struct{ line, column int }

// source remembers the places of the values in a document, so that problems found later
// can name them.
type source struct {
	file string
	at   map[string]position // by path; of the value
	keys map[string]bool     // that the document has anywhere
	// moved has the original paths of clusters and stores, if Split has moved them.
	moved map[string]string
	short bool // the document has short forms
	// defaults says that the document leaves out keys that a server may write in; see defaults.go.
	defaults bool
	// named has the elements to which the document gives the old behaviour. Unlike paths, it stays true if a program moves them.
	named map[Choice]bool
}

// of returns the position of path. If the document does not contain it, it returns the
// position of the nearest value around it.
func (s *source) of(path string) position {
	path = s.original(path)
	for {
		if at, ok := s.at[path]; ok {
			return at
		}
		cut := lastStep(path)
		if cut < 0 {
			return s.at[""]
		}
		path = path[:cut]
	}
}

// lastStep returns where the last key or index of a path begins, or -1. It looks only at the
// beginning of a long path, because the paths of collections are short.
func lastStep(path string) int { return strings.LastIndexAny(path[:min(len(path), 256)], ".[") }

func (s *source) has(path string) bool {
	_, ok := s.at[s.original(path)]
	return ok
}

// collector collects problems. It keeps at most one error for each path, because
// further ones are usually consequences of the first.
type collector struct {
	source    source
	list      []Problem
	reported  map[string]bool
	broken    map[string]bool // paths whose value has the wrong shape
	errors    int
	bounded   bool // within bound
	unapplied bool // see Realm.validate

	typed     bool // the document comes from a user, and not from a store: see Read
	tabs      bool // there are tabs within texts, which Parse reads differently
	site      Site // for the short forms of a typed document
	rewritten bool // the document is a result of rewrite
	respelled []respelling
	madeSafe  []placedChoice
	root      *node // of the document
	tokens    int   // that a typed document has

	offered map[string][]string // of a typed document; see offeredSubjects
}

func newCollector(s source) *collector {
	if s.at == nil {
		s.at, s.keys = map[string]position{}, map[string]bool{}
	}
	return &collector{source: s, reported: map[string]bool{}, broken: map[string]bool{}}
}

// errorf reports that the value at path is wrong.
func (c *collector) errorf(path, format string, args ...any) {
	c.errorAt(c.source.of(path), path, format, args...)
}

// errorAt is errorf for another position than that of the value. It reports nothing
// inside a value whose shape is wrong.
func (c *collector) errorAt(at position, path, format string, args ...any) {
	for above := path; len(c.broken) > 0; {
		cut := lastStep(above)
		if cut < 0 {
			break
		}
		if above = above[:cut]; c.broken[above] {
			return
		}
	}
	c.errorOnce(path, at, path, format, args...)
}

// errorOnce reports a problem unless one was reported under the same key.
func (c *collector) errorOnce(key string, at position, path, format string, args ...any) {
	if c.reported[key] {
		return
	}
	c.reported[key] = true
	if c.errors++; c.errors <= maxProblems {
		c.add(at, path, fmt.Sprintf(format, args...), false)
	}
	if c.bounded && c.errors == maxErrors {
		panic(tooManyErrors{})
	}
}

// bound runs read until it ends, or has found maxErrors errors.
func (c *collector) bound(read func()) {
	defer func() {
		c.bounded = false
		if p := recover(); p != nil && p != (tooManyErrors{}) {
			panic(p)
		}
	}()
	c.bounded = true
	read()
}

// warnf reports that the value at path is probably a mistake.
func (c *collector) warnf(path, format string, args ...any) {
	c.warnAt(c.source.of(path), path, format, args...)
}

// warnAt is warnf for another position than that of the value.
func (c *collector) warnAt(at position, path, format string, args ...any) {
	if len(c.list) < 2*maxProblems {
		c.add(at, path, fmt.Sprintf(format, args...), true)
	}
}

func (c *collector) add(at position, path, message string, warning bool) {
	if path == "" {
		path = "document"
	}
	p := Problem{
		File: c.source.file, Line: at.line, Column: at.column,
		Path: c.source.original(path), Message: oneLine(message), Warning: warning,
	}
	if len(c.source.moved) > 0 && slices.Contains(c.list, p) {
		return // it concerns several parts of a cluster
	}
	c.list = append(c.list, p)
}

// sorted returns all problems in the order of the document.
func (c *collector) sorted() []Problem {
	slices.SortStableFunc(c.list, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	if rest := c.errors - maxProblems; rest > 0 {
		last, count := c.list[len(c.list)-1], fmt.Sprint(rest)
		if c.errors >= maxErrors {
			count = "at least " + count
		}
		return append(c.list[:len(c.list):len(c.list)], Problem{
			File: c.source.file, Line: last.Line, Column: last.Column, Path: "document",
			Message: count + " more problems are not shown; mend these first",
		})
	}
	return c.list
}
