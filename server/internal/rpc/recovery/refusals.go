package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A recovery only adds, and it does not predict what fits. The log refuses a message for a full target (store/limits_onlyadds.go).
//
// But a link or a dead letter takes a message further, in later entries or in other logs. A full durable that discards would drop
// the recovered message there (store/recover_belated.go), and no later run could bring it again. So the leader refuses a target itself
// if anything behind it discards at a limit, however much room that has now.
//
// Invariant: a target that has refused one message gets no later one in the same run. So the next run brings them in their order.
//
// For example, rio links to hq, where the durable latest keeps the newest 100 messages. The durables of rio get their lost messages,
// and the link gets none. The operator gives latest a higher limit at which it refuses, and the next run serves the link.

// refusals has the targets of one store that get no messages. It is valid within one turn of the group.
type refusals struct {
	*targetFilter
	view   *catalog.View
	ends   pathEnds
	labels map[string]string // the cause, by label. It is "" if an earlier call has reported it
	onward map[source]string // what checkOnward has returned
}

// source stands for the messages that take the same way from a target.
type source struct {
	durable, deadLetteredFrom string
	deadLetter                bool
}

// refuse marks those targets of a message that do not get it.
func (r *refusals) refuse(c candidate, targets []targetDecision) {
	for i, p := range targets {
		if p.why == "" && slices.ContainsFunc([]string{storeLabel, targetLabel(p.name, r.virtual), r.onwardLabel(c, p)}, r.has) {
			targets[i].why = whyRefused
		}
	}
	for _, p := range targets {
		if to, isLink := strings.CutPrefix(p.name, statefile.OutletPrefix); isLink && p.why == whyRefused {
			r.keepOrder(c, to)
		}
	}
	for i, p := range targets {
		if p.why == "" && (r.has(linkOrderLabel) || r.meetsForeignValue(c, p)) {
			targets[i].why = whyRefused
		}
	}
}

// meetsForeignValue reports whether a link leads a message to a key whose value came from another store. A last-value durable would keep
// that value, although the lost one may be newer. So the operator chooses. Later messages pass, because the operator may keep the value.
func (r *refusals) meetsForeignValue(c candidate, p targetDecision) bool {
	to, isLink := strings.CutPrefix(p.name, statefile.OutletPrefix)
	for _, path := range r.ends {
		behind := isLink && path.Stores[0] == r.st.Name() && path.Stores[1] == to
		if behind && slices.Contains(path.Foreign, c.position) {
			r.add("keys with other values behind "+targetLabel(p.name, false), "store "+path.Stores.end()+
				" has values from other stores, which may be older or newer; purge them to get the lost ones, or give up the link to keep them")
			return true
		}
	}
	return false
}

func (r *refusals) has(label string) bool {
	_, ok := r.labels[label]
	return ok
}

// add refuses a label, unless the cause is "". It returns the label.
func (r *refusals) add(label, cause string) string {
	if cause != "" && !r.has(label) {
		r.labels[label] = qualifiedLabel(label, r.st.Name()) + " waits: " + cause
	}
	return label
}

// keepOrder refuses all targets if a store behind a refused link may have kept a message. That store knows only the last number
// of each series, and a copy that the link gets after the other targets has another series (store.Store.SeriesOfCopy).
func (r *refusals) keepOrder(c candidate, to string) {
	if r.has(storeLabel) || !r.st.InOrder(c.LostMessage) {
		return
	}
	for _, path := range r.ends.from(r.st.Name()) {
		if path.Stores[1] == to && path.mayHave(c.LostMessage) {
			r.add(linkOrderLabel, fmt.Sprintf("store %s may have kept a waiting message, and would get it twice out of order, "+
				"so all targets wait with the link to %s; let that link take its messages", path.Stores.end(), to))
		}
	}
}

// onwardLabel returns the label of the messages that travel on from a target, or "".
func (r *refusals) onwardLabel(c candidate, p targetDecision) string {
	key := source{p.oldName, c.deadLetteredFrom, p.deadLetter}
	label, known := r.onward[key]
	if !known {
		label = r.checkOnward(c, p)
		r.onward[key] = label
	}
	return label
}

// checkOnward is onwardLabel. It refuses the label if something may drop these messages.
func (r *refusals) checkOnward(c candidate, p targetDecision) string {
	to, isLink := strings.CutPrefix(p.name, statefile.OutletPrefix)
	x, isBuffer := r.buffer(p.name)
	switch {
	case p.deadLetter && r.virtual:
		return r.add(deadLetterLabel(p.name, true), r.discardsInQueues(c, p, x))
	case p.deadLetter:
		return r.add(deadLetterLabel(p.name, false), r.discardsDeadLetters(p))
	case isLink:
		return r.add(targetLabel(p.name, false), r.discardsBehindLink(to))
	case isBuffer, r.isDeadLetterStore && p.name == realm.LettersDurable:
		queue := cmp.Or(r.queueOfDeadLetter(c, p.name), p.name)
		return r.add(lostLettersLabel(queue), r.discardsInQueues(c, p, x))
	}
	return ""
}

// discardsBehindLink returns why the link to a store may lose a message, or "".
func (r *refusals) discardsBehindLink(to string) string {
	paths := slices.DeleteFunc(r.ends.from(r.st.Name()), func(path pathEnd) bool { return path.Stores[1] != to })
	if len(paths) == 0 {
		return "the link to " + to + " is new; wait a moment"
	}
	for _, path := range paths {
		if cause := path.mayDrop(r.view); cause != "" {
			return cause
		}
	}
	return ""
}

// discardsDeadLetters returns why the dead-letter store of a durable, or a store behind its links, may lose a message, or "".
func (r *refusals) discardsDeadLetters(p targetDecision) string {
	d, _ := r.svc.Durable(p.id)
	letters, ok := r.svc.Store(d.Rules().GetDeadLetter())
	if !ok {
		return ""
	}
	if list := letters.Discarding(); len(list) > 0 {
		return discardsCause(list[0].Name(), letters.Name())
	}
	paths := r.ends.from(letters.Name())
	if len(paths) < len(pathsFrom(r.view, letters.Name())) {
		return "store " + letters.Name() + " has just become a dead-letter store; wait a moment"
	}
	for _, path := range paths {
		if cause := path.mayDrop(r.view); cause != "" {
			return cause
		}
		if path.LastValue != "" { // a dead letter has a new origin
			return path.LastValue + " would take old dead letters for its newest values; remove it"
		}
	}
	return ""
}

// discardsInQueues returns why a queue may drop a dead letter of a virtual host, or "". x is its buffer, if it has one.
// The server does not know the routes. So a dead letter may reach any queue, unless the client has named the queues.
func (r *refusals) discardsInQueues(c candidate, p targetDecision, x deadletter.Buffer) string {
	st, ok := r.svc.StoreByName(r.queueStore)
	if !ok {
		return ""
	}
	named, known := c.deadLetterRoutes[p.oldName]
	awaited := r.queues().awaitedBy(x)
	reaches := func(to store.Durable) bool {
		if awaited != "" {
			return queuename.IDOf(to.Name()) == awaited
		}
		if to.ID() == p.id {
			return false
		}
		return !known || containsQueue(named, to) || deadletter.Buffer{To: x.To}.Names(queueOf(to.Name()))
	}
	list := st.Discarding()
	if at := slices.IndexFunc(list, reaches); at >= 0 {
		return targetLabel(list[at].Name(), true) + " drops its head at a limit; give it room for these dead letters, and the overflow reject-publish " +
			"with perdure amqp policy set; keep that until perdure amqp queues shows no waiting letters"
	}
	return ""
}

// discardsCause describes a durable, an outlet or a retention that discards, and what the operator can do.
func discardsCause(durable, store string) string {
	remedy := "give it discard: refuse, and room for these messages"
	if durable == statefile.RetainedName {
		remedy = "give it only a time that covers all its messages, without discard: oldest"
	}
	return fmt.Sprintf("%s discards at a limit; %s; keep that until the messages have arrived there",
		qualifiedLabel(targetLabel(durable, false), store), remedy)
}
