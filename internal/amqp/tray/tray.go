package tray

import (
	"net/url"
	"strings"
)

const (
	// Prefix begins the name of each tray but [Delayed]. The name of a queue may begin with it too.
	Prefix = "letters:"
	// mostOfName bounds the escaped name of a queue, so that two of them and three ids fit into the name of a durable.
	mostOfName = 80
	keptMark   = "kept"
)

// Tray describes a durable with waiting letters.
type Tray struct {
	ID           string
	FromID, ToID string // of the queues. ToID is "" for letters without a route
	From, To     string // their names. In a parsed tray, a long one is cut, and ends with "..."
	Kept         bool   // its letters stay when they have no route
}

// Name returns the name of the durable.
func (t Tray) Name() string {
	if t == Delayed() {
		return DelayedName
	}
	parts := []string{escape(t.From), escape(t.To), t.FromID, t.ToID, t.ID}
	if t.Kept {
		parts = append(parts, keptMark)
	}
	return Prefix + strings.Join(parts, ":")
}

func escape(name string) string {
	escaped := url.QueryEscape(name)
	for n := min(len(name), mostOfName); len(escaped) > mostOfName; n-- {
		escaped = url.QueryEscape(strings.ToValidUTF8(name[:n], "")) + "..."
	}
	return escaped
}

// Names reports whether the letters have died in a queue with this name, or wait for one. The queue may have been declared again since.
func (t Tray) Names(queue string) bool {
	name := escape(queue)
	return name == escape(t.From) || name == escape(t.To)
}

// Field returns the name of the field that gives a message to the tray.
func (t Tray) Field() string { return "t." + t.ID }

// Matcher returns the matcher of the durable.
func (t Tray) Matcher() string { return `{"` + t.Field() + `":true}` }

// Parse reads the name of a durable, and reports whether it is that of a tray.
func Parse(durable string) (Tray, bool) {
	if durable == DelayedName {
		return Delayed(), true
	}
	rest, ok := strings.CutPrefix(durable, Prefix)
	if !ok || strings.ContainsAny(rest, `#"\`) {
		return Tray{}, false
	}
	parts := strings.Split(rest, ":")
	if len(parts) < 5 {
		return Tray{}, false
	}
	t := Tray{FromID: parts[2], ToID: parts[3], ID: parts[4], Kept: len(parts) > 5}
	t.From, _ = url.QueryUnescape(parts[0]) // after an error, the names below differ
	t.To, _ = url.QueryUnescape(parts[1])
	if t.ID == "" || t.Name() != durable {
		return Tray{}, false
	}
	return t, true
}
