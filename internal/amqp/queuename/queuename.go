package queuename

import "strings"

const (
	// Separator stands between the stem and the id in the name of a durable. A stem may contain it too, and an id never does.
	Separator = "#"
	// MaxStem is how many bytes of a queue's name its durable has.
	MaxStem = 200
	// FieldPrefix begins the name of each field that gives a message to a queue.
	FieldPrefix = "q."
	// ReservedPrefix begins the names of the queues and exchanges that only a gateway may create.
	ReservedPrefix = "amq."

	// escapedUnderscore replaces a leading underscore, which the name of a durable may not have.
	escapedUnderscore = "%5F"
)

// Stem returns the name of a queue as its durable has it: cut, valid as UTF-8, and escaped. Several queues may have one stem.
func Stem(queue string) string {
	stem := strings.ToValidUTF8(queue[:min(len(queue), MaxStem)], "?")
	if rest, ok := strings.CutPrefix(stem, "_"); ok {
		return escapedUnderscore + rest
	}
	return stem
}

// Durable returns the name of a queue's durable. With an empty id, it returns how all durables of that queue's name begin.
func Durable(queue, id string) string { return Stem(queue) + Separator + id }

// cut returns the two parts of a durable's name. Both are "" unless a gateway can have made the id.
// A program may call its own durable report#eu-1, and no caller may take that for a queue: the sweeper deletes the durables of missing queues.
func cut(durable string) (stem, id string) {
	at := strings.LastIndex(durable, Separator)
	if at < 0 {
		return "", ""
	}
	stem, id = durable[:at], durable[at+len(Separator):]
	if !isID(id) {
		return "", ""
	}
	return stem, id
}

// Split is the reverse of Durable, as far as the durable has the name of its queue. Both results are "" for a name of another form.
func Split(durable string) (queue, id string) {
	stem, id := cut(durable)
	if rest, ok := strings.CutPrefix(stem, escapedUnderscore); ok {
		return "_" + rest, id
	}
	return stem, id
}

// IDOf returns the id of a durable's queue, or "" for a name of another form. It never allocates.
func IDOf(durable string) string {
	_, id := cut(durable)
	return id
}

// StemOf returns the [Stem] of a durable's queue, or "" for a name of another form. A text for people needs [Split] instead.
func StemOf(durable string) string {
	stem, _ := cut(durable)
	return stem
}

// Of returns a function that reports whether a durable may be that of a queue.
func Of(queue string) func(durable string) bool {
	prefix := Durable(queue, "")
	return func(durable string) bool {
		id, ok := strings.CutPrefix(durable, prefix)
		return ok && isID(id)
	}
}

// Matcher returns the matcher of the durable of the queue with an id.
func Matcher(id string) string { return `{"` + FieldPrefix + id + `":true}` }
