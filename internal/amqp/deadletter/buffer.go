package deadletter

import (
	"net/url"
	"strings"

	"github.com/perdure/perdure/internal/amqp/queuename"
)

const (
	// Prefix begins the name of each buffer but [Delayed]. The name of a queue may begin with it too.
	Prefix = "letters:"
	// FieldPrefix begins the name of each field that gives a message to a buffer.
	FieldPrefix = "t."
	// cutMark ends the name of a queue of which a buffer has only the start.
	cutMark = "..."
	// mostOfName bounds the escaped name of a queue, so that two of them and three ids fit into the name of a durable.
	mostOfName = 80
	keptMark   = "kept"
)

// Buffer describes a durable with waiting letters.
type Buffer struct {
	ID           string
	FromID, ToID string // of the queues. ToID is "" for letters without a route
	From, To     string // their names. In a parsed buffer, a long one is cut, and ends with "..."
	Kept         bool   // its letters stay when they have no route
}

// Name returns the name of the durable.
func (b Buffer) Name() string {
	if b == Delayed() {
		return DelayedName
	}
	parts := []string{escape(b.From), escape(b.To), b.FromID, b.ToID, b.ID}
	if b.Kept {
		parts = append(parts, keptMark)
	}
	return Prefix + strings.Join(parts, ":")
}

func escape(name string) string {
	escaped := url.QueryEscape(name)
	for n := min(len(name), mostOfName); len(escaped) > mostOfName; n-- {
		escaped = url.QueryEscape(strings.ToValidUTF8(name[:n], "")) + cutMark
	}
	return escaped
}

// Names reports whether the letters have died in a queue with this name, or wait for one. The queue may have been declared again since.
func (b Buffer) Names(queue string) bool {
	name := escape(queue)
	return name == escape(b.From) || name == escape(b.To)
}

// TargetIsCut reports whether To may be only the start of a name.
func (b Buffer) TargetIsCut() bool { return strings.HasSuffix(b.To, cutMark) }

// Field returns the name of the field that gives a message to the buffer.
func (b Buffer) Field() string { return FieldPrefix + b.ID }

// Matcher returns the matcher of the durable.
func (b Buffer) Matcher() string { return `{"` + b.Field() + `":true}` }

// Parse reads the name of a durable, and reports whether it is that of a buffer.
func Parse(durable string) (Buffer, bool) {
	if durable == DelayedName {
		return Delayed(), true
	}
	rest, ok := strings.CutPrefix(durable, Prefix)
	if !ok || strings.ContainsAny(rest, queuename.Separator+`"\`) {
		return Buffer{}, false
	}
	parts := strings.Split(rest, ":")
	if len(parts) < 5 {
		return Buffer{}, false
	}
	b := Buffer{FromID: parts[2], ToID: parts[3], ID: parts[4], Kept: len(parts) > 5}
	b.From, _ = url.QueryUnescape(parts[0]) // after an error, the names below differ
	b.To, _ = url.QueryUnescape(parts[1])
	if b.ID == "" || b.Name() != durable {
		return Buffer{}, false
	}
	return b, true
}
