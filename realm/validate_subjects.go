package realm

import (
	"errors"
	"fmt"
	"strings"

	"github.com/perdure/perdure/message"
)

// selection checks the keys matcher and subjects of a durable or a link. It replaces both by one canonical
// matcher, so that equal selections have equal text. offered is as for message.Warnings.
func (c checker) selection(path string, matcher *string, subjects *[]string, offered []string) {
	at := join(path, "subjects")
	parsed, valid := c.matcher(join(path, "matcher"), matcher, offered), c.patterns(at, *subjects, offered)
	if !parsed || !valid || len(*subjects) == 0 {
		return
	}
	joined, err := message.JoinSubjects(*matcher, *subjects...)
	if err != nil {
		c.errorf(at, "cannot be joined with the matcher: %v", err)
		return
	}
	*matcher, *subjects = joined, nil
}

// matcher parses a matcher, and converts it to its canonical text. It reports whether the matcher is valid.
func (c checker) matcher(path string, text *string, offered []string) bool {
	if *text == "" {
		return true
	}
	m, err := message.ParseStoredMatcher(*text)
	if err != nil {
		what := err.Error()
		if syntax := (*message.SyntaxError)(nil); errors.As(err, &syntax) {
			what = fmt.Sprintf("at byte %d of the matcher: %s", syntax.Offset+1, syntax.Problem)
		}
		c.errorf(path, `%s; write a JSON object such as {"origin":"LAS","gate":7}`, what)
		return false
	}
	c.doubt(path, *text, nil, offered)
	if *text = m.String(); m.All() {
		*text = ""
	}
	return true
}

// doubt warns a user of a matcher or a pattern that probably selects other messages than the user means.
func (c checker) doubt(path, matcher string, patterns, offered []string) {
	if c.typed {
		for _, text := range message.Warnings(matcher, patterns, offered) {
			c.warnf(path, "%s", text)
		}
	}
}

// offeredSubjects returns the patterns of the endpoints of each store. It leaves out a store that gets any subject:
// from a link, as a dead letter, or through an endpoint without subjects.
func offeredSubjects(r *Realm) map[string][]string {
	offered := map[string][]string{}
	for i := range r.Endpoints {
		if e := &r.Endpoints[i]; len(e.Subjects) > 0 {
			offered[e.Store] = append(offered[e.Store], e.Subjects...)
		}
	}
	if len(offered) == 0 {
		return nil
	}
	for i := range r.Endpoints {
		if e := &r.Endpoints[i]; len(e.Subjects) == 0 {
			delete(offered, e.Store)
		}
	}
	for i := range r.Links {
		for _, to := range r.Links[i].To {
			delete(offered, to)
		}
	}
	for name := range r.LetterStores() {
		delete(offered, name)
	}
	return offered
}

// offeredBy returns the patterns of all subjects that reach some stores, or nil if any subject may.
func (c checker) offeredBy(stores []string) (all []string) {
	for _, name := range stores {
		if len(c.offered[name]) == 0 || len(all)+len(c.offered[name]) > maxOffered {
			return nil
		}
		all = append(all, c.offered[name]...)
	}
	return all
}

// maxOffered bounds the patterns that offeredBy copies for each link.
const maxOffered = 256

// patterns checks a key subjects, and reports whether it is valid.
func (c checker) patterns(path string, patterns, offered []string) bool {
	switch n := len(patterns); {
	case n == 0 && c.source.has(path):
		c.errorf(path, "is empty; list patterns such as orders.>, or remove the key")
		return false
	case n > message.MaxMatcherValues:
		c.errorf(path, "has %d patterns; use at most %d, and join similar ones with * or >", n, message.MaxMatcherValues)
		return false
	}
	valid := true
	for i, pattern := range patterns {
		if err := message.ValidPattern(pattern); err != nil {
			c.errorf(c.item(path, i, len(patterns)), "%s", strings.TrimPrefix(err.Error(), message.ErrSubject.Error()+": "))
			valid = false
		} else if c.typed {
			c.doubt(c.item(path, i, len(patterns)), "", patterns[i:i+1], offered)
		}
	}
	return valid
}

// unindexed checks that no store must try too many matchers one by one, for each message.
func (c checker) unindexed(r *Realm) {
	pairs := map[string]int{} // by source
	for _, l := range r.Links {
		if isUnindexed(l.Matcher) {
			for _, from := range l.From {
				pairs[from] += len(l.To)
			}
		}
	}
	for i := range r.Clusters {
		for j, s := range r.Clusters[i].Stores {
			n := pairs[s.Name]
			if n+len(s.Durables) <= message.MaxUnindexed {
				continue
			}
			for k := range s.Durables {
				if isUnindexed(s.Durables[k].Matcher) {
					n++
				}
			}
			if n > message.MaxUnindexed {
				c.errorf(fmt.Sprintf("clusters[%d].stores[%d]", i, j), "has %d durables and destinations of links whose matchers have only ranges and not; "+
					"use at most %d, and give the others a member with a value, a list or a pattern", n, message.MaxUnindexed)
			}
		}
	}
}

func isUnindexed(matcher string) bool {
	m, err := message.ParseStoredMatcher(matcher)
	return err == nil && m.Unindexed()
}

// overlapEffort bounds how often the search for overlaps looks at a pattern. An ordinary pattern takes two looks
// for each part. Only thousands of patterns that each have many * come near the bound.
const overlapEffort = 5_000_000

// endpointPattern is a pattern of an endpoint's subjects.
type endpointPattern struct {
	endpoint, index int
	parts           []string
}

// subjects checks the subjects of the endpoints. A subject must lead to one endpoint.
func (c checker) subjects(r *Realm) {
	var all []*endpointPattern
	for i, e := range r.Endpoints {
		if (len(e.Subjects) > 0 || c.source.keys["subjects"]) && c.patterns(fmt.Sprintf("endpoints[%d].subjects", i), e.Subjects, nil) {
			for j, pattern := range e.Subjects {
				all = append(all, &endpointPattern{i, j, strings.Split(pattern, ".")})
			}
		}
	}
	reported := map[*endpointPattern]bool{}
	search := overlapSearch{effort: overlapEffort, found: func(first, second *endpointPattern) {
		if reported[second] {
			return
		}
		reported[second] = true
		e, other := &r.Endpoints[second.endpoint], &r.Endpoints[first.endpoint]
		common, _ := message.Overlap(e.Subjects[second.index], other.Subjects[first.index])
		c.errorf(c.item(fmt.Sprintf("endpoints[%d].subjects", second.endpoint), second.index, len(e.Subjects)),
			"%q overlaps %q of endpoint %q, so the subjects %q would have two endpoints; narrow one of the patterns", e.Subjects[second.index], other.Subjects[first.index], other.Name, common)
	}}
	if search.compare(all, all, 0); search.effort < 0 {
		c.errorf("endpoints", "their subjects have too many * to be compared; begin the patterns of each endpoint with a part of its own")
	}
}

// overlapSearch compares all patterns at once, part by part, so that patterns which differ early are never paired.
type overlapSearch struct {
	effort int                                  // that is left
	found  func(first, second *endpointPattern) // first is of an earlier endpoint
}

// compare finds the patterns of b that overlap one of an earlier endpoint in a. Both lists are in the order of the
// definition, and each pattern of a agrees with each of b in the parts before depth.
func (o *overlapSearch) compare(a, b []*endpointPattern, depth int) {
	if len(a) == 0 || len(b) == 0 || a[0].endpoint >= b[len(b)-1].endpoint {
		return
	}
	if o.effort -= len(a) + len(b); o.effort < 0 {
		return
	}
	x, y := splitAt(a, depth), splitAt(b, depth)
	o.overlap(x.ended, y.ended)
	o.overlap(x.byPart[">"], y.longer)
	o.overlap(x.longer, y.byPart[">"])
	o.compare(x.byPart["*"], y.single, depth+1)
	o.compare(x.literal, y.byPart["*"], depth+1)
	for _, word := range x.words {
		o.compare(x.byPart[word], y.byPart[word], depth+1)
	}
}

// overlap is compare for lists in which each pattern of a overlaps each of b.
func (o *overlapSearch) overlap(a, b []*endpointPattern) {
	for _, p := range b {
		if len(a) > 0 && a[0].endpoint < p.endpoint {
			o.found(a[0], p)
		}
	}
}

// splitPatterns has patterns by their part at one position.
type splitPatterns struct {
	ended, longer []*endpointPattern // without and with such a part
	single        []*endpointPattern // it is not >
	literal       []*endpointPattern // it is neither > nor *
	byPart        map[string][]*endpointPattern
	words         []string // the parts of literal, each once
}

func splitAt(patterns []*endpointPattern, depth int) splitPatterns {
	s := splitPatterns{byPart: map[string][]*endpointPattern{}}
	for _, p := range patterns {
		if depth == len(p.parts) {
			s.ended = append(s.ended, p)
			continue
		}
		part := p.parts[depth]
		s.longer, s.byPart[part] = append(s.longer, p), append(s.byPart[part], p)
		if part != ">" {
			s.single = append(s.single, p)
		}
		if part != ">" && part != "*" {
			if s.literal = append(s.literal, p); len(s.byPart[part]) == 1 {
				s.words = append(s.words, part)
			}
		}
	}
	return s
}
