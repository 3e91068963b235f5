package vhost

import (
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/message"
)

// The deletion of a durable has no fence. So a deposed worker could delete an empty buffer just before its successor puts a letter there.
//
// So a worker puts letters only into buffers that it has created under its present fence, and never into one that it has tried to delete.
// And it deletes only buffers that it has listed before its fence was last confirmed. A successor's buffer is not among these.

const (
	// scanEvery is the time between two lists of the buffers, while there are some. An empty buffer stays at least so long.
	scanEvery = 5 * time.Second
	// maxBuffers leaves the durables of a store to the queues. Beyond it, further sources share a buffer, and their letters show only at their target.
	maxBuffers = 5000
)

// openBuffer is a dead-letter buffer as the worker knows it.
type openBuffer struct {
	deadletter.Buffer
	name    string
	set     *retrySet
	next    message.ID // the letters before it have moved, or have had no route in this pass
	unread  bool       // it may have letters from next on
	pass    int        // rises when next falls
	matched uint64     // at the last scan
	empty   bool       // likewise
	first   message.ID // likewise
	stood   int        // for how many scans first has not changed
}

// rewind makes the worker read the buffer from its beginning.
func (x *openBuffer) rewind() {
	x.next, x.unread = 0, true
	x.pass++
}

// ownBuffers returns the buffers for a letter, and creates the missing ones.
func (w *deadLetterWorker) ownBuffers(p movePlan) (buffers []*openBuffer, _ error) {
	for _, want := range p.buffers {
		if w.own[want] == nil && len(w.buffers) >= maxBuffers && !p.lost && !want.HasDelayed() {
			want.FromID, want.From = "", ""
		}
		x := w.own[want]
		if x == nil {
			x = &openBuffer{Buffer: want}
			x.ID = w.NewID()
			x.name = x.Name()
			if _, err := w.c.Admin().EnsureDurable(w.ctx, w.Messages, x.name, client.Shared(), client.Match(x.Matcher())); err != nil {
				return nil, err
			}
			if len(w.buffers) == 0 {
				w.scanAt = time.Now().Add(scanEvery)
			}
			w.buffers[x.name], w.own[want] = x, x
			w.noteBuffers()
		}
		x.unread = true
		buffers = append(buffers, x)
	}
	return buffers, nil
}

// noteBuffers follows each change of the set of buffers.
func (w *deadLetterWorker) noteBuffers() {
	named := map[string]bool{}
	for _, x := range w.buffers {
		named[x.FromID], named[x.ToID] = true, true
	}
	w.inBuffers.Store(&named)
	w.arranged = 0
}

// scanBuffers lists the buffers. It finds those of earlier workers and of a recovery, and deletes those that have stayed empty.
func (w *deadLetterWorker) scanBuffers() error {
	if len(w.buffers) == 0 { // after this read, the leader has applied all that an earlier worker has done
		if err := w.Await(w.Ticket()); err != nil {
			return err
		}
	}
	list, err := w.listBuffers(w.ctx)
	if err != nil {
		return err
	}
	var unused []*client.DurableInfo
	buffers := make(map[string]*openBuffer, len(list))
	for _, d := range list {
		x := w.buffers[d.Name]
		switch {
		case x == nil:
			x = &openBuffer{name: d.Name}
			x.Buffer, _ = deadletter.Parse(d.Name)
		case d.Pending == 0 && x.empty && d.Matched == x.matched && len(unused) < deletions:
			unused = append(unused, d)
			continue
		case d.Pending == 0 || x.set == nil:
		case x.set.target != nil: // a promotion may have undone moves
			x.next, x.unread = d.FirstID, true
		case d.Matched != x.matched: // a recovery may have added letters
			x.set.searched = 0
		}
		w.observe(x, d)
		buffers[d.Name] = x
	}
	w.scanned = time.Now()
	w.buffers, w.scanAt = buffers, time.Now().Add(checkEvery)
	if len(list) > 0 {
		w.scanAt = time.Now().Add(scanEvery)
	}
	maps.DeleteFunc(w.own, func(_ deadletter.Buffer, x *openBuffer) bool { return buffers[x.name] == nil })
	w.noteBuffers()
	w.warn("delete empty trays", w.deleteBuffers(unused), &w.last) // the next scan finds them again
	return nil
}

// observe notes what a scan has found. It logs once that the first letter of a buffer has waited for a minute.
func (w *deadLetterWorker) observe(x *openBuffer, d *client.DurableInfo) {
	x.stood++
	if d.Pending == 0 || d.FirstID != x.first {
		x.stood = 0
	}
	x.matched, x.empty, x.first = d.Matched, d.Pending == 0, d.FirstID
	if x.stood == int(time.Minute/scanEvery) {
		w.Logger.Warn("AMQP: dead letters wait for room or for a route", slog.String("vhost", w.Name), slog.String("queue", x.From),
			slog.String("target", x.To), slog.Uint64("letters", d.Pending), slog.String("durable", x.name))
	}
}

func (w *deadLetterWorker) deleteBuffers(unused []*client.DurableInfo) error {
	if len(unused) == 0 {
		return nil
	}
	// A transaction needs more than a fence. The store checks the fence before the condition.
	if _, err := w.c.Tx().Fenced(w.fence).ExpectLast(w.Messages, 0).Commit(w.ctx); err != nil && !errors.Is(err, client.ErrConflict) {
		return err
	}
	for _, d := range unused {
		err := w.c.Admin().DeleteIdleDurable(w.ctx, w.Messages, d.Name, d.Matched)
		if err != nil && !errors.Is(err, client.ErrConflict) && !errors.Is(err, client.ErrNoSuchDurable) {
			return err
		}
	}
	return nil
}

// arrange sorts the buffers into retry sets, and begins the searches that are due. The caller is within View.
func (w *deadLetterWorker) arrange(t *topology.Topology) {
	reroutes := w.view.reroutes + 1 // never 0
	changed := reroutes != w.arranged
	if changed {
		w.arranged = reroutes
		w.rebuildSets(t)
	}
	var budget routing.Budget // beyond it, a search begins only after its rest
	for _, set := range w.retrySets {
		if set.target != nil || set.searched == reroutes {
			continue
		}
		if !set.searching && !time.Now().Before(set.rests) || changed && set.oldest != nil && set.oldest.route(&budget, t).Len() > 0 {
			set.beginRouteSearch(reroutes)
		}
	}
}

func (w *deadLetterWorker) rebuildSets(t *topology.Topology) {
	for _, set := range w.retrySets {
		set.buffers = nil
	}
	for _, x := range w.buffers {
		key, target := retryKey{from: x.FromID}, successor(t, x.ToID, x.To)
		if target != nil {
			key = retryKey{to: target.ID}
		}
		set := w.retrySets[key]
		if set == nil {
			set = new(retrySet)
			w.retrySets[key] = set
		}
		set.target, set.buffers = target, append(set.buffers, x)
		if x.set != set {
			x.set, set.routeSearch = set, routeSearch{}
			x.rewind()
		}
	}
	maps.DeleteFunc(w.retrySets, func(_ retryKey, set *retrySet) bool { return len(set.buffers) == 0 })
}
