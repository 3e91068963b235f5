package amqp

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/realm"
)

// lettersLate is the age from which the letters in the common durable count as waiting. Every letter passes it for a moment.
const lettersLate = 5 * time.Second

// noticeTime lets the answer about the other virtual hosts arrive while a console still waits for it.
const noticeTime = 2 * time.Second

// listNotices answers for one virtual host, or for all. It warns of each one that it cannot judge.
func (q *query) listNotices(ctx context.Context, hosts map[string]*virtualHost) error {
	kinds := strings.Fields(strings.ReplaceAll(q.Notices, ",", " "))
	for _, kind := range kinds {
		if !slices.Contains(amqpview.NoticeKinds, kind) {
			return fmt.Errorf("there are no notices of the kind %.40q; use some of %s", kind, strings.Join(amqpview.NoticeKinds, ", "))
		}
	}
	missing := func(name, why string) {
		q.answer.Warnings = append(q.answer.Warnings, fmt.Sprintf("the queues of virtual host %q are missing: %s", name, why))
	}
	var known []*vhost.Host
	for _, name := range q.answer.VHosts {
		switch h := hosts[name].known(); {
		case q.VHost != "" && q.VHost != name:
		case h == nil:
			missing(name, "the server has not read them")
		default:
			known = append(known, h)
		}
	}
	if len(known) == 0 || q.Limit == 0 { // the first virtual host shows whether this gateway is cut off
		q.listTopology(ctx, cmp.Or(known...))
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, noticeTime)
	defer cancel()
	found, errs := make([][]amqpview.Notice, len(known)), make([]error, len(known))
	var asking sync.WaitGroup
	for i, h := range known { // at once, so that a cluster without a leader hides no other
		asking.Go(func() { found[i], errs[i] = noticesOf(ctx, h) })
	}
	asking.Wait()
	for i, err := range errs {
		if err != nil {
			missing(known[i].Name, explainFailure(err))
		}
	}
	all := slices.Concat(found...)
	all = slices.DeleteFunc(all, func(n amqpview.Notice) bool {
		return !q.matches(n.Queue) || len(kinds) > 0 && !slices.Contains(kinds, n.Kind)
	})
	slices.SortFunc(all, func(a, b amqpview.Notice) int {
		return cmp.Or(slices.Index(amqpview.NoticeKinds, a.Kind)-slices.Index(amqpview.NoticeKinds, b.Kind), cmp.Compare(b.Messages, a.Messages),
			cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.StoredAs, b.StoredAs))
	})
	q.answer.Notices = fitting(pageOf(q, all), same)
	return nil
}

func noticesOf(ctx context.Context, h *vhost.Host) (all []amqpview.Notice, _ error) {
	durables, err := h.Durables(ctx, h.Messages, "")
	if err != nil {
		return nil, err
	}
	unsorted, err := h.Durables(ctx, h.Letters, realm.LettersDurable)
	if err != nil {
		return nil, err
	}
	add := func(n amqpview.Notice) {
		n.VHost = h.Name
		if n.Kind != "" && n.Messages > 0 {
			all = append(all, n)
		}
	}
	stats := statsOf(h, durables)
	purposes := purposesOf(h, stats)
	for _, s := range stats {
		add(amqpview.Notice{Kind: s.notice(purposes[s.ID]), Queue: s.Name, Messages: s.backlog.Ready + s.backlog.Unacked, Age: s.backlog.OldestAge})
		add(amqpview.Notice{Kind: amqpview.LettersDropped, Queue: s.Name, Messages: uint64(s.DroppedLetters)})
		if s.DeadLetters && purposes[s.ID] != purposeDelay {
			add(amqpview.Notice{Kind: amqpview.LettersSent, Queue: s.Name, Messages: s.unacknowledged()})
		}
	}
	for _, w := range waitingIn(h, durables) {
		add(amqpview.Notice{Kind: amqpview.LettersWait, Queue: w.From, StoredAs: w.StoredAs, Messages: w.Messages, Age: w.Age})
	}
	for _, d := range unsorted {
		if d.Name == realm.LettersDurable && lettersWait(d) {
			add(amqpview.Notice{Kind: amqpview.LettersWait, Messages: d.Pending, Age: oldestAge(d)})
		}
	}
	return all, nil
}

// lettersWait reports whether the letters in the common durable wait for another reason than a suspension.
func lettersWait(d *client.DurableInfo) bool {
	if d.Delayed > 0 {
		return true
	}
	return !d.Suspended && oldestAge(d) > lettersLate
}
