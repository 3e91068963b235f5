package realm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// scalar returns the form of a value that has one text in documents, and one in plans. If show is
// nil, Diff compares the values itself.
//
//go:noinline
func scalar[V any](read func(decoder, *V) reader, write, show func(V) string) form[V] {
	f := form[V]{read: read, write: func(v *V) string { return write(*v) }}
	if show != nil {
		f.compare = func(d *differ, key string, old, new *V) { d.set(key, show(*old), show(*new)) }
	}
	return f
}

// required returns the form of a value that Marshal always writes.
func required[V any](read func(decoder, *V) reader, text func(V) string) form[V] {
	return scalar(read, text, text)
}

// optional returns the form of a value whose zero means none.
func optional[V comparable](read func(decoder, *V) reader, text func(V) string) form[V] {
	return required(read, unlessZero(text))
}

func unlessZero[V comparable](text func(V) string) func(V) string {
	return func(v V) string {
		if v == *new(V) {
			return ""
		}
		return text(v)
	}
}

func plain[V any](v V) string { return fmt.Sprint(v) }

// The forms of single values.
var (
	textForm     = scalar(decoder.text, unlessZero(quote), plain)
	matcherForm  = scalar(decoder.matcher, unlessZero(quote), plain).sinceIf("operators", message.UsesOperators).sinceIf("tests", message.UsesTests)
	durationForm = required(decoder.duration, plain)
	prefetchForm = required(numberIn(1, MaxPrefetch), plain)
	kindForm     = required(oneOf[Kind](kindWords), plain).sinceIf("rules", func(k Kind) bool { return k > Shared })

	// ownDurabilityForm replaces the durability of the cluster. Diff compares the durability that results.
	ownDurabilityForm = scalar(oneOf[Durability](durabilityWords), unlessZero(Durability.String), nil)

	optionalText     = optional(decoder.text, quote)
	optionalFlag     = optional(decoder.truth, plain)
	optionalDuration = scalar(decoder.duration, unlessZero(time.Duration.String), unlessZero(usertext.Duration))
	optionalCount    = optional(decoder.count, plain)
	optionalSize     = optional(sizeFrom(0), FormatSize)

	// Marshal also writes the limits that a store does not have.
	storeCount = scalar(decoder.count, plain, unlessZero(plain[int64]))
	storeSize  = scalar(sizeFrom(0), FormatSize, unlessZero(FormatSize))
)

// The forms of lists.
var (
	textsForm     = textList(decoder.texts)
	oneOrMoreForm = textList(decoder.oneOrMore)
	subjectsForm  = oneOrMoreForm.since("subjects")
	backoffForm   = scalar(itemsOf(decoder.duration), inBrackets(time.Duration.String), inBrackets(usertext.Duration))
	windowsForm   = scalar(itemsOf(decoder.window), asItems(Window.String), spaced).since("read_write")
	grantsForm    = shownWhole(listOf(grantKeys, grantKeys.inBraces), spaced)
)

// shownWhole returns f for a value that a plan shows as one text.
func shownWhole[V any](f form[V], show func(V) string) form[V] {
	f.compare = func(d *differ, key string, old, new *V) { d.set(key, show(*old), show(*new)) }
	return f
}

// textList returns the form of a list of texts. A plan shows short lists whole, and of long ones the difference.
func textList(read func(decoder, *[]string) reader) form[[]string] {
	f := scalar(read, inBrackets(quote), nil)
	f.compare = func(d *differ, key string, old, new *[]string) {
		switch {
		case max(len(*old), len(*new)) <= listed:
			d.set(key, list(*old), list(*new))
		case !slices.Equal(*old, *new):
			d.details = append(d.details, fmt.Sprintf("%s: gains %s and loses %s", key, orNone(list(lacking(*old, *new))), orNone(list(lacking(*new, *old)))))
		}
	}
	return f
}

// lacking returns the texts of want that have lacks.
func lacking(have, want []string) []string {
	have = slices.Sorted(slices.Values(have))
	return slices.DeleteFunc(slices.Clone(want), func(text string) bool {
		_, found := slices.BinarySearch(have, text)
		return found
	})
}

// deleting returns f for a limit. A lower one deletes what the text says.
func deleting[N ~int64](f form[N], what string) form[N] { return f.destroying(what, lower[N]) }

// destroying returns f for a value whose change may delete what the text says.
//
//go:noinline
func (f form[V]) destroying(what string, deletes func(old, new V) bool) form[V] {
	compare := f.compare
	f.compare = func(d *differ, key string, old, new *V) {
		if compare(d, key, old, new); deletes(*old, *new) {
			d.details[len(d.details)-1] += " (deletes " + what + ")"
			d.destroys = true
		}
	}
	return f
}

// listOf returns the form of a list of mappings. write writes one of them.
func listOf[T any](keys keyTable[T], write func(*T) string) form[[]T] {
	f := scalar(itemsOf(keys.read), asItems(func(x T) string { return write(&x) }), nil)
	f.uses = func(u *usage, key string, list *[]T) {
		for i := range *list {
			keys.usesBelow(u, step{key, i}, &(*list)[i])
		}
	}
	return f
}

// readWith returns f with another reader.
func (f form[V]) readWith(read func(decoder, *V) reader) form[V] {
	f.read = read
	return f
}

// asItems writes a list with a dash before each item.
func asItems[V any](text func(V) string) func([]V) string {
	return func(items []V) string {
		return strings.Join(textsOf(items, func(v V) string { return "\n- " + indented(text(v)) }), "")
	}
}

// inBrackets writes a list in one line, unless it is empty.
func inBrackets[V any](text func(V) string) func([]V) string {
	return func(items []V) string {
		if len(items) == 0 {
			return ""
		}
		return bracketed(items, text)
	}
}

func bracketed[V any](items []V, text func(V) string) string {
	return "[" + strings.Join(textsOf(items, text), ", ") + "]"
}

// spaced shows a list of mappings in a plan.
func spaced[V fmt.Stringer](items []V) string { return strings.Join(textsOf(items, V.String), " ") }

func textsOf[V any](items []V, text func(V) string) []string {
	texts := make([]string, len(items))
	for i, v := range items {
		texts[i] = text(v)
	}
	return texts
}

// weightForm shows Service.Weight and Service.NoLead.
var weightForm = required(decoder.weight, func(s Service) string { return plain(s.Weight) })

func (d decoder) weight(s *Service) reader {
	return func(n *node, path string) {
		s.Weight = MaxWeight
		d.number(&s.Weight, 0, MaxWeight)(n, path)
		s.NoLead = s.Weight == 0
	}
}

// voterForm shows Service.Reader, whose key says the opposite.
var voterForm = scalar(decoder.voter, unlessZero(opposite), opposite)

func opposite(is bool) string { return plain(!is) }

func (d decoder) voter(reads *bool) reader {
	return func(n *node, path string) {
		votes := true
		d.truth(&votes)(n, path)
		*reads = !votes
	}
}

var discardWords = []string{"oldest", "newest", "refuse"}

// linkDiscardForm shows LinkRules.DiscardNewest and LinkRules.DiscardRefuse.
var linkDiscardForm = discardForm(decoder.linkDiscard, LinkRules.Limits).
	sinceIf("safe", func(l LinkRules) bool { return l.DiscardRefuse })

func (d decoder) linkDiscard(l *LinkRules) reader {
	return func(n *node, path string) {
		var r Rules
		d.ruleDiscard(&r)(n, path)
		l.DiscardNewest, l.DiscardRefuse = r.DiscardNewest, r.DiscardRefuse
	}
}

// ruleDiscardForm shows Rules.DiscardNewest and Rules.DiscardRefuse.
var ruleDiscardForm = discardForm(decoder.ruleDiscard, func(r Rules) Rules { return r }).
	since("rules").sinceIf("refuse", func(r Rules) bool { return r.DiscardRefuse })

// discardForm returns the form of the key discard, for a value that has these rules.
func discardForm[V any](read func(decoder, *V) reader, rules func(V) Rules) form[V] {
	f := scalar(read, func(v V) string { return writtenDiscard(rules(v)) }, nil)
	f.compare = func(d *differ, key string, old, new *V) {
		if f.write(old) != f.write(new) {
			d.set(key, shownDiscard(rules(*old)), shownDiscard(rules(*new)))
		}
	}
	return f
}

func writtenDiscard(r Rules) string { return strings.TrimPrefix(discardWord(r), discardWords[0]) }

// shownDiscard is the value in a plan. Without a limit, a durable discards nothing.
func shownDiscard(r Rules) string {
	if !r.Limited() {
		return writtenDiscard(r)
	}
	return discardWord(r)
}

func discardWord(r Rules) string {
	switch {
	case r.DiscardRefuse:
		return discardWords[2]
	case r.DiscardNewest:
		return discardWords[1]
	}
	return discardWords[0]
}

func (d decoder) ruleDiscard(r *Rules) reader {
	return func(n *node, path string) {
		var which uint8
		choice(d, &which, discardWords)(n, path)
		r.DiscardNewest, r.DiscardRefuse = which == 2, which == 3
	}
}

func takeDiscard(to, from *Rules) {
	to.DiscardNewest, to.DiscardRefuse = from.DiscardNewest, from.DiscardRefuse
}

// lettersForm shows a rule that makes dead letters of some messages.
func lettersForm(which string) form[bool] {
	return optionalFlag.destroying(which+" messages that are not dead letters yet", func(old, new bool) bool { return old && !new }).since("queues")
}

// unwantedForm shows Store.RefuseUnwanted, and mapsForm shows Store.IndependentMaps.
var (
	unwantedForm = eitherForm("drop", "refuse")
	mapsForm     = eitherForm("shared", "independent")
)

// eitherForm shows a flag as one of two words. The first is the default.
func eitherForm(off, on string) form[bool] {
	word := func(flag bool) string {
		if flag {
			return on
		}
		return off
	}
	read := func(d decoder, flag *bool) reader {
		return func(n *node, path string) {
			var which uint8
			choice(d, &which, []string{off, on})(n, path)
			*flag = which == 2
		}
	}
	return scalar(read, unlessZero(word), word)
}

func (d decoder) redelivery(r *Redelivery) reader {
	return func(n *node, path string) {
		choice(d, r, redeliveryWords)(n, path)
		*r = max(*r, 1) - 1 // its values count from 0
	}
}

func (d decoder) backup(b *Backup) reader {
	return func(n *node, path string) {
		b.Keep = defaultBackupKeep
		d.mapping(n, path, field{"every", d.duration(&b.Every)}, field{"keep", d.number(&b.Keep, 1, MaxBackupKeep)})
	}
}

// subscribersForm shows a mapping of any keys to durable names.
var subscribersForm = form[map[string]string]{
	read: decoder.subscribers,
	write: func(m *map[string]string) string {
		return strings.Join(textsOf(slices.Sorted(maps.Keys(*m)), func(name string) string { return "\n" + quote(name) + ": " + quote((*m)[name]) }), "")
	},
	compare: func(d *differ, _ string, old, new *map[string]string) { d.subscribers(*old, *new) },
}

// audiencesForm shows Issuer.Audiences as a list.
var audiencesForm = scalar(decoder.audiences,
	func(s string) string { return inBrackets(quote)(strings.Fields(s)) },
	func(s string) string { return bracketed(strings.Fields(s), quote) })

func (d decoder) audiences(value *string) reader {
	return func(n *node, path string) {
		var all []string
		d.sequence(n, path, func(n *node, path string) {
			var one string
			if d.text(&one)(n, path); strings.ContainsFunc(one, unicode.IsSpace) {
				d.errorf(path, "%q has a space; only the key audience takes such a text", one)
			}
			all = append(all, strings.Fields(one)...)
		})
		*value = strings.Join(all, " ")
	}
}

// tagsForm shows texts with commas between them as a list.
var tagsForm = required(decoder.tags, func(s string) string { return inBrackets(quote)(tagsOf(s)) }).since("patterns")

func tagsOf(s string) []string { return strings.FieldsFunc(s, func(r rune) bool { return r == ',' }) }

func (d decoder) tags(value *string) reader {
	return func(n *node, path string) {
		var all []string
		d.oneOrMore(&all)(n, path)
		*value = strings.Join(tagsOf(strings.Join(all, ",")), ",")
	}
}

// securityForm shows the section security, which may be nil.
var securityForm = form[*Security]{
	read: func(d decoder, s **Security) reader {
		return func(n *node, path string) {
			*s = new(Security)
			securityKeys.read(d, *s)(n, path)
		}
	},
	write: func(s **Security) string {
		if *s == nil {
			return ""
		}
		return "\n" + securityKeys.inLines(*s)
	},
	uses: func(u *usage, key string, s **Security) {
		if *s != nil {
			securityKeys.usesBelow(u, step{key, -1}, *s)
		}
	},
}

// subscribers reads a mapping of any keys to durable names.
func (d decoder) subscribers(value *map[string]string) reader {
	return func(n *node, path string) {
		var durable string
		if n.acceptsItems(mapping, path, d.text(&durable)) || n.shape == null || !d.expect(n, path, mapping) {
			return
		}
		*value = make(map[string]string, len(n.entries))
		d.entries(n, path, func(e entry, at string) {
			d.source.at[at], durable = e.value.at, ""
			d.text(&durable)(e.value, at)
			(*value)[e.key] = durable
		})
	}
}

// endpoint reads endpointKeys, and the key template.
func (d decoder) endpoint(e *Endpoint) reader {
	return func(n *node, path string) {
		var template string
		d.mapping(n, path, slices.Insert(endpointKeys.fields(d, e), 2, field{"template", d.text(&template)})...)
		short, long := join(path, "template"), join(path, "templates")
		switch {
		case d.source.has(short) && d.source.has(long):
			d.errorf(short, "is given beside templates; keep one, `template: x` is short for `templates: [x]`")
		case d.source.has(short) && !d.reported[short]:
			e.Templates = []string{template}
		}
	}
}
