package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/internal/usertext"
)

// HeldMessages describes the messages that a deletion would delete, also as a text for people.
type HeldMessages client.Held

// Any reports whether the deletion deletes messages, or may delete some.
func (h HeldMessages) Any() bool { return (*client.Held)(&h).Any() }

// String describes the effect of the deletion.
func (h HeldMessages) String() string {
	if h.Stays {
		return "deletes nothing: it is still the durable that a subscriber made, and stays"
	}
	if h.Unknown != "" {
		return "may delete messages: " + h.Unknown
	}
	var parts []string
	if h.Messages > 0 {
		parts = append(parts, CountOf(h.Messages, "message"))
	}
	if h.Pending > 0 {
		parts = append(parts, Grouped(h.Pending)+" pending")
	}
	verb, text := "deletes ", "holds no messages"
	if h.UpTo {
		verb, text = "deletes up to ", "deletes no messages now"
	}
	if len(parts) > 0 {
		text = verb + strings.Join(parts, ", ")
	}
	if len(h.Dynamic) > 0 {
		names := make([]string, len(h.Dynamic))
		for i, d := range h.Dynamic {
			names[i] = fmt.Sprintf("%s (%s pending)", usertext.Shown(d.Name), Grouped(d.Pending))
		}
		text += "; with it the dynamic " + usertext.Plural(len(names), "durable") + " " + strings.Join(names, ", ")
	}
	return text
}

// Deletion is one change that deletes messages, or may.
type Deletion struct {
	Path string `json:"path"`
	HeldMessages
}

// WouldDelete is the error of a definition that was not applied, because it would delete messages.
type WouldDelete struct {
	File      string
	Deletes   []Deletion
	Passwords int // that it would delete too
}

func (e *WouldDelete) Error() string {
	what := "would delete messages"
	if e.unknown() {
		what = "may delete messages"
	}
	if e.Passwords > 0 {
		what += " and " + CountOf(e.Passwords, "password")
	}
	return fmt.Sprintf("%s %s, so nothing was applied; add the missing parts to the definition, or give --allow-delete", e.File, what)
}

// RefusedDeletion converts the error of a server that refused a definition, because it would delete
// messages. It returns other errors unchanged.
func RefusedDeletion(file string, err error) error {
	var refused *client.Error
	if !errors.Is(err, client.ErrWouldDelete) || !errors.As(err, &refused) {
		return err
	}
	if len(refused.Deletes) == 0 { // it would delete passwords
		return Failuref(refused.Reason, "%s with --allow-delete", refused.Message)
	}
	e := &WouldDelete{File: file}
	for _, c := range refused.Deletes {
		if c.Holds != nil {
			e.Deletes = append(e.Deletes, Deletion{Path: c.Path, HeldMessages: HeldMessages(*c.Holds)})
		}
	}
	return e
}

// unknown reports whether a later try may find that nothing would be deleted.
func (e *WouldDelete) unknown() bool {
	return !slices.ContainsFunc(e.Deletes, func(d Deletion) bool { return d.Unknown == "" })
}

// topologyPath matches the path of the store that has the topology of a virtual host.
var topologyPath = regexp.MustCompile(`\.stores\[` + storename.Topology + `(` + regexp.QuoteMeta(storename.Separator) + `.*)?\]$`)

// Effect describes the deletion. The messages of a topology are its entries, so their number would mislead.
func (d Deletion) Effect() string {
	if d.Messages > 0 && topologyPath.MatchString(d.Path) {
		return "deletes all queues, exchanges and bindings of its virtual host"
	}
	_, store, _ := strings.Cut(strings.TrimSuffix(d.Path, "]"), "].stores[")
	d.Dynamic = slices.Clone(d.Dynamic)
	for i := range d.Dynamic {
		d.Dynamic[i].Name, _ = PlainDurable(store, d.Dynamic[i].Name)
	}
	return d.String()
}
