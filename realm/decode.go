package realm

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/perdure/perdure/internal/usertext"
)

// decoder reads nodes into values. If a node is invalid, it reports the problem, and
// the value keeps its default.
type decoder struct{ *collector }

// field is one key that a mapping may have.
type field struct {
	key  string
	read reader
}

// mapping reads a mapping that may have the given keys and no others.
func (d decoder) mapping(n *node, path string, fields ...field) {
	if n.acceptsFields(path, fields) || !d.expect(n, path, mapping) {
		return
	}
	d.entries(n, path, func(e entry, at string) {
		f := find(fields, e.key)
		if f == nil {
			d.errorAt(e.at, at, "unknown key; %s", d.adviceFor(e.key, path, fields))
			return
		}
		d.source.at[at], d.source.keys[f.key] = e.value.at, true
		f.read(e.value, at)
	})
}

// entries reads each entry of a mapping, with its path. It reports repeated keys instead.
func (d decoder) entries(n *node, path string, read func(e entry, at string)) {
	seen := map[string]position{}
	for _, e := range n.entries {
		at := join(path, e.key)
		if first, again := seen[e.key]; again {
			// With the position, the collector keeps this problem apart from those of the first value.
			d.errorOnce(fmt.Sprintf("%s:%d:%d", at, e.at.line, e.at.column), e.at, at, "is given a second time, first in line %d; remove one", first.line)
			continue
		}
		seen[e.key] = e.at
		read(e, at)
	}
}

func find(fields []field, key string) *field {
	for i := range fields {
		if fields[i].key == key {
			return &fields[i]
		}
	}
	return nil
}

// adviceFor returns advice for an unknown key.
func (d decoder) adviceFor(key, path string, fields []field) string {
	if (key == "matcher" || key == "subjects") && strings.Contains(path, ".templates[") {
		return "a template has no " + key + ", each subscriber gives its own; remove it"
	}
	if key == durableTTL && strings.Contains(path, ".durables[") {
		return "a durable exists as long as the definition lists it; give the key to the template of dynamic durables"
	}
	if d.typed && find(fields, "publisher_mode") != nil && usertext.Nearest(key, []string{"endpoint"}) != "" {
		return `did you mean "endpoint"?` // a short form of stores
	}
	if _, err := parseDays(key); err == nil && find(fields, "days") != nil {
		return "put several days in brackets, such as days: [mon, wed]"
	}
	keys := make([]string, len(fields))
	for i, f := range fields {
		if strings.HasSuffix(f.key, "_"+key) {
			return fmt.Sprintf("did you mean %q?", f.key)
		}
		keys[i] = f.key
	}
	return didYouMean(key, "the keys here", keys).String()
}

// sequence reads each item of a list. An empty value is an empty list.
func (d decoder) sequence(n *node, path string, read reader) {
	if n.acceptsItems(sequence, path, read) || n.shape == null || !d.expect(n, path, sequence) {
		return
	}
	for i, item := range n.items {
		at := fmt.Sprintf("%s[%d]", path, i)
		d.source.at[at] = item.at
		read(item, at)
	}
}

// expect reports a node that does not have the wanted shape.
func (d decoder) expect(n *node, path string, want shape) bool {
	if n.accepts([]shape{want}, schema{}) {
		return false
	}
	if n.shape == want {
		return true
	}
	if want == mapping || want == sequence {
		d.broken[path] = true
	}
	switch {
	case n.shape == null:
		d.errorf(path, "is empty; give %s or remove the key", want)
	case want == text && n.shape < sequence:
		d.errorf(path, "is %s, not text; put it in quotes: %q", n.shape, n.text)
	default:
		d.errorf(path, "is %s where %s is needed; write %s", n.shape, want, example(want))
	}
	return false
}

func example(s shape) string {
	return [...]string{"nothing", "a word", "such as 3", "such as 1.5", "true", "a list: [a, b]", "a mapping: {key: value}"}[s]
}

// inPrintersQuotes matches a text in typographic quotes, which word processors put in
// place of typed ones.
var inPrintersQuotes = regexp.MustCompile(`^[“”„‟«»‘’‚](.*)[“”«»‘’]$`)

// text returns a function that reads text into value.
func (d decoder) text(value *string) reader {
	return func(n *node, path string) {
		if d.expect(n, path, text) {
			*value = n.text
			if inner := strings.Trim(n.text, " \t\u00a0"); d.typed && inner != n.text && inner != "" {
				d.warnf(path, "the spaces around %q are part of the text; write %q if they are not meant", n.text, inner)
			}
			if d.typed && inPrintersQuotes.MatchString(n.text) {
				d.warnf(path, "the quotes of %s are part of the text, because they are not those of a keyboard; write %q if they are not meant", n.text, inPrintersQuotes.ReplaceAllString(n.text, "$1"))
			}
		}
	}
}

// texts reads a list of text.
func (d decoder) texts(value *[]string) reader { return itemsOf(decoder.text)(d, value) }

// oneOrMore reads a text, or a list of text.
func (d decoder) oneOrMore(value *[]string) reader {
	return func(n *node, path string) {
		switch {
		case n.accepts([]shape{text, sequence}, schema{Items: &schema{Type: types{shapeTypes[text]}}}):
		case n.shape == sequence || n.shape == mapping || n.shape == null:
			d.texts(value)(n, path)
		default:
			*value = make([]string, 1)
			d.text(&(*value)[0])(n, path)
		}
	}
}

// itemsOf reads a list whose items read reads.
func itemsOf[V any](read func(decoder, *V) reader) func(decoder, *[]V) reader {
	return func(d decoder, items *[]V) reader {
		return func(n *node, path string) {
			d.sequence(n, path, func(n *node, path string) {
				var v V
				read(d, &v)(n, path)
				*items = append(*items, v)
			})
		}
	}
}

// whole reports whether a text is a whole number. Only digits count, because programs
// write numbers in quotes. The YAML library would not do: it accepts 010 as a number,
// but not 08.
func (d decoder) whole(n *node) bool {
	return d.typed && n.shape == text && digits.MatchString(n.text)
}

var digits = regexp.MustCompile(`^[0-9]+$`)

// numberIn, sizeFrom and oneOf give a reader the range of its values.

func numberIn(low, high int) func(decoder, *int) reader {
	return func(d decoder, value *int) reader { return d.number(value, low, high) }
}

func sizeFrom(low int64) func(decoder, *int64) reader {
	return func(d decoder, value *int64) reader { return d.size(value, low) }
}

func oneOf[E ~uint8](words []string) func(decoder, *E) reader {
	return func(d decoder, value *E) reader { return choice(d, value, words) }
}

// number reads a whole number from low to high.
func (d decoder) number(value *int, low, high int) reader {
	return func(n *node, path string) {
		if n.acceptsNumber(int64(low), int64(high)) || !d.whole(n) && !d.expect(n, path, integer) {
			return
		}
		got, err := strconv.ParseInt(d.spelling(n, withoutZeros), 0, 64)
		if err != nil || got < int64(low) || got > int64(high) {
			d.errorf(path, "is %s; write a whole number from %d to %d", n.text, low, high)
			return
		}
		*value = int(got)
	}
}

// truth reads true or false.
func (d decoder) truth(value *bool) reader {
	return func(n *node, path string) {
		if n.accepts([]shape{boolean}, schema{}) {
			return
		}
		if n.shape != boolean {
			d.errorf(path, "is %s; write true or false", n.shape)
			return
		}
		*value = strings.EqualFold(n.text, "true")
	}
}

// count reads a whole number from 0 on.
func (d decoder) count(value *int64) reader {
	return func(n *node, path string) {
		if n.acceptsNumber(0, 0) || !d.whole(n) && !d.expect(n, path, integer) {
			return
		}
		got, err := strconv.ParseInt(d.spelling(n, withoutZeros), 0, 64)
		if err != nil || got < 0 {
			d.errorf(path, "is %s; write a whole number from 0 (no limit) on", n.text)
			return
		}
		*value = got
	}
}

// size reads a number of bytes from low on.
func (d decoder) size(value *int64, low int64) reader {
	return func(n *node, path string) {
		if n.accepts([]shape{integer, text}, schema{Minimum: &low, Pattern: sizePattern}) {
			return
		}
		if n.shape != text && n.shape != integer {
			d.errorf(path, "is %s where a size is needed; write such as 64k, 512MB, 1GiB", n.shape)
			return
		}
		got, err := parseSize(d.spelling(n, closeUp))
		switch {
		case err != nil:
			d.errorf(path, "%q %s", n.text, err)
		case got < low:
			d.errorf(path, "is %s; write at least %s", n.text, FormatSize(low))
		default:
			*value = got
		}
	}
}

// duration reads a duration above zero.
func (d decoder) duration(value *time.Duration) reader {
	return func(n *node, path string) {
		if n.accepts([]shape{text}, schema{Pattern: durationPattern}) {
			return
		}
		if n.shape != text && n.shape != integer && n.shape != float {
			d.errorf(path, "is %s where a duration is needed; write such as 50ms or 1m30s", n.shape)
			return
		}
		got, err := parseDuration(d.spelling(n, durationText))
		if err != nil {
			d.errorf(path, "%s", err)
			return
		}
		*value = got
	}
}

// choice reads one of words into an enumeration whose values count from 1.
func choice[E ~uint8](d decoder, value *E, words []string) reader {
	return func(n *node, path string) {
		if n.accepts([]shape{text}, schema{Enum: words}) {
			return
		}
		if n.shape > text && n.shape < sequence { // quotes would not help
			d.errorf(path, "is %s; choose one of %s", n.text, list(words))
			return
		}
		if !d.expect(n, path, text) {
			return
		}
		for i, w := range words {
			if n.text == w {
				*value = E(i + 1)
				return
			}
		}
		d.errorf(path, "%q is not one of %s; %s", n.text, list(words), didYouMean(n.text, "the choices", words))
	}
}

// plainKey reports whether a key begins with a letter or _, and continues with these, numbers and -.
func plainKey(key string) bool {
	for i, r := range key {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || r != '-' && !unicode.IsNumber(r)) {
			return false
		}
	}
	return key != ""
}

// join appends a key to a path. Keys that would make the path ambiguous are
// quoted.
func join(path, key string) string {
	if !plainKey(key) {
		return fmt.Sprintf("%s[%q]", path, key)
	}
	if path == "" {
		return key
	}
	return path + "." + key
}

// matcher reads matcher text; the checker parses it.
func (d decoder) matcher(value *string) reader {
	return func(n *node, path string) {
		if n.shape == mapping {
			d.errorf(path, `is a YAML mapping; put the matcher in quotes, such as '{"origin":"LAS"}'`)
			return
		}
		d.text(value)(n, path)
	}
}
