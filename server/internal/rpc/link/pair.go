package link

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	peerpb "github.com/perdure/perdure/api/peer/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/forward"
)

const (
	// frameBytes is the size at which a frame is full. A larger command has a frame of its own.
	frameBytes = 256 << 10
	// commandRoom is what a command takes beyond its batch, in a frame and in the memory of both servers.
	commandRoom = 512
	// settleAfter is how long the source gathers confirmations before it proposes them.
	settleAfter = 50 * time.Millisecond
	// refusedPause is the least time between a refusal and the next command.
	refusedPause = 100 * time.Millisecond
)

// errChanged ends a stream without a failure: the link is paused or deleted, or its destination has moved.
var errChanged = errors.New("the link has changed")

// ends identifies a pair within the cluster of its source.
type ends struct {
	store    uint64 // the source; it has another id after a move
	from, to string
}

func endsOf(p *catalog.PairView) ends { return ends{p.From.StoreID, p.From.Store, p.To.Store} }

// pair sends the messages of one source to one destination, while a service of this server leads the source.
type pair struct {
	ends
	links   *Links
	service *hosted.Member
	wake    process.Signal
	stop    context.CancelFunc
	health  health

	watcher service.Watcher // of the outlet; used in turns

	// The goroutine of run owns these.
	sender   *forward.Sender
	sent     []bool // for each command without an answer: whether it has messages
	ending   bool   // the link was paused, so the stream takes no more commands
	settling bool   // a command of the sender is under way
	settled  chan submit.Outcome[store.Result]
	settlers sync.WaitGroup
}

func (l *Links) start(ctx context.Context, h *hosted.Member, e ends) *pair {
	p := &pair{
		ends: e, links: l, service: h, wake: process.NewSignal(),
		sender: forward.NewSender(e.store, e.to), settled: make(chan submit.Outcome[store.Result], 1),
	}
	p.watcher.Wake = p.wake.Send
	ctx, p.stop = context.WithCancel(ctx)
	l.Process.Background(func(context.Context) { p.run(ctx) })
	return p
}

// run opens one stream after the other, until ctx ends.
func (p *pair) run(ctx context.Context) {
	defer p.settlers.Wait()
	defer p.service.Group.Go(func(cluster.Now) { p.service.Core.Unwatch(&p.watcher) })
	for redirected := false; ctx.Err() == nil; {
		v, changed := p.links.Realm.Watch()
		defined := v.Pair(p.from, p.to)
		if defined == nil || p.links.paused(defined) {
			p.health.rest()
			select {
			case <-changed:
			case <-p.wake:
			case <-ctx.Done():
			}
			continue
		}
		err := p.attempt(ctx, v, defined)
		if redirected = !redirected && errors.As(err, new(redirect)); !redirected && !errors.Is(err, errChanged) && ctx.Err() == nil {
			process.Pause(ctx, p.failed(err, errors.As(err, new(closed)) && p.idle(ctx)))
		}
	}
}

// idle reports whether the pair has no backlog.
func (p *pair) idle(ctx context.Context) (idle bool) {
	err := p.service.Group.Do(ctx, func(cluster.Now) {
		outlet, ok := p.service.Core.Outlet(p.store, p.to)
		idle = ok && outlet.Pending().Len() == 0
	})
	return err == nil && idle
}

// attempt sends messages over one stream, and returns why that has ended.
func (p *pair) attempt(ctx context.Context, v *catalog.View, defined *catalog.PairView) error {
	source, err := p.links.Finder.LinkTarget(p.store)
	if err != nil {
		return err
	}
	if f := source.Suspended(); f != nil {
		return closed{f}
	}
	o, err := p.links.dial(ctx, v, v.ClusterByID(defined.To.ClusterID), p.wake)
	if err != nil {
		return err
	}
	defer o.close()
	defer p.health.connected("")
	p.sender.Open(defined.To.StoreID)
	p.sent, p.ending = nil, false
	for {
		more, err := p.step(ctx, o, defined.To.StoreID)
		if err != nil {
			return err
		}
		if more {
			continue
		}
		select {
		case <-p.wake:
		case <-o.ctx.Done():
			return context.Cause(o.ctx)
		}
	}
}

// step tells the sender what has happened, and does what it asks for. It reports whether there is more to do at once.
func (p *pair) step(ctx context.Context, o *outbound, destination uint64) (more bool, err error) {
	if err := p.takeAnswers(o); err != nil {
		return false, err
	}
	select {
	case outcome := <-p.settled:
		p.settling = false
		p.report(p.sender.Applied(outcome.Result, outcome.Err))
	default:
	}
	next, err := p.next(ctx)
	if err != nil {
		return false, err
	}
	p.report(next.Event)
	if next.Command != nil {
		p.settle(ctx, next.Command)
	}
	// The view is read after the messages. So no message crosses that was stored after this server learnt of a pause.
	defined := p.links.Realm.View().Pair(p.from, p.to)
	if defined == nil || defined.To.StoreID != destination {
		return false, errChanged
	}
	switch p.ending = p.ending || p.links.paused(defined); {
	case p.ending && (next.Stall != nil || len(p.sent) == 0 && !p.settling):
		return false, errChanged
	case p.ending: // the messages on the way leave the backlog first
		return false, nil
	case next.Stall != nil:
		return false, fmt.Errorf("store %s sends nothing now: %w", p.from, next.Stall)
	}
	if len(next.Parcels)+len(p.sent) == 0 && p.sender.Flowing() {
		p.works()
	}
	complete, err := p.send(o, next.Parcels)
	return next.More || !complete, err
}

// next asks the sender in a turn of the group, and watches the outlet from then on.
func (p *pair) next(ctx context.Context) (next forward.Step, err error) {
	svc, leads := p.service.Core, false
	err = p.service.Group.Do(ctx, func(cluster.Now) {
		if _, leads = svc.Leads(); !leads {
			return
		}
		next = p.sender.Next(svc.Machine)
		if outlet, ok := svc.Outlet(p.store, p.to); ok && outlet.ID() != p.watcher.Durable {
			svc.Unwatch(&p.watcher)
			p.watcher.Durable = outlet.ID()
			svc.Watch(&p.watcher)
		}
	})
	if err == nil && !leads {
		err = cluster.ErrNotLeader
	}
	return next, err
}

// takeAnswers passes the answers of the destination to the sender. After a refusal it waits.
func (p *pair) takeAnswers(o *outbound) error {
	var refused error
	stored, answers := false, o.answers()
	for _, m := range answers {
		a := decodeAnswer(m)
		if a.Code == store.Sealed || a.Code == store.NoSuchStore {
			return fmt.Errorf("store %s is not in cluster %s now; see perdure status", p.to, o.cluster.Name)
		}
		for range 1 + m.GetRepeats() {
			if err := p.sender.Answered(a); err != nil {
				refused = fmt.Errorf("store %s refuses the messages: %w", p.to, err)
			}
			stored, p.sent = stored || a.Code == store.OK && p.sent[0], p.sent[1:]
		}
	}
	if len(answers) > 0 {
		p.health.connected(o.server.Name)
	}
	if stored {
		p.works()
	}
	if refused != nil {
		process.Pause(o.ctx, max(refusedPause, p.failed(refused, false)))
	}
	return nil
}

// settle proposes a command of the sender to the source's cluster, and does not wait for it.
func (p *pair) settle(ctx context.Context, command []byte) {
	p.settling = true
	p.settlers.Go(func() {
		if process.Pause(ctx, settleAfter) {
			p.settled <- submit.All[store.Result](ctx, p.service.Group, [][]byte{command})[0]
			p.wake.Send()
		}
	})
}

// send reads parcels from the log, and sends them. It reads a frame only when the way has room for it. complete is
// false if the sender must name some messages again, because compaction has moved them.
func (p *pair) send(o *outbound, parcels []forward.Parcel) (complete bool, err error) {
	for len(parcels) > 0 {
		n, room := nextFrame(parcels)
		var unread error
		if err := o.send(room, func() *peerpb.LinkCommands {
			frame := new(peerpb.LinkCommands)
			frame.Commands, unread = p.encode(parcels[:n], room)
			for i, c := range frame.Commands {
				if d := parcels[i].Delays(c); d.Marks != nil {
					frame.Delays = append(frame.Delays, &peerpb.LinkDelays{Command: uint32(i), From: d.From, Marks: d.Marks})
				}
			}
			parcels = parcels[len(frame.Commands):]
			return frame
		}); err != nil {
			return false, err
		}
		if errors.Is(unread, cluster.ErrCollected) {
			p.sender.Retry(len(parcels))
			return false, nil
		}
		if errors.Is(unread, cluster.ErrDamaged) {
			return false, p.service.NameLost(unread, p.store)
		}
		if unread != nil {
			return false, fmt.Errorf("server %s cannot read messages of store %s: %w; stop that server, and another one takes over", p.links.Process.Name, p.from, unread)
		}
	}
	return true, nil
}

// nextFrame returns how many parcels probably fit into one frame, and the room that they take.
func nextFrame(parcels []forward.Parcel) (n, room int) {
	for ; n < len(parcels) && (n == 0 || room+parcels[n].Bytes+commandRoom <= frameBytes); n++ {
		room += parcels[n].Bytes + commandRoom
	}
	return n, room
}

// encode returns the commands of some parcels, and records them as sent. It stops at an error, and when the frame is
// full: a part of a compressed batch can be much larger than its estimate.
func (p *pair) encode(parcels []forward.Parcel, room int) (commands [][]byte, err error) {
	free, bytes := make([]byte, 0, room), 0
	read := lastEntry(p.service.Group.Log().Command)
	for i := 0; i < len(parcels) && bytes < frameBytes; i++ {
		parcels[i].Trace(func(o store.Origin) []string { return trailOf(p.links.Realm.View(), o, []string{p.from}) })
		var command []byte
		if command, err = parcels[i].Append(free, read); err != nil {
			break
		}
		commands, free, bytes = append(commands, command), command[len(command):], bytes+len(command)
		p.sent = append(p.sent, parcels[i].Messages > 0)
	}
	p.health.add(bytes)
	return commands, err
}

// lastEntry remembers the entry that read has returned last, because neighbouring batches often share one.
func lastEntry(read store.Bodies) store.Bodies {
	var index uint64
	var data []byte
	return func(at uint64) ([]byte, error) {
		if at != index {
			next, err := read(at)
			if err != nil {
				return nil, err
			}
			index, data = at, next
		}
		return data, nil
	}
}

// report tells operators that one end has lost messages that the other end knows. e may be nil.
func (p *pair) report(e *forward.Event) {
	switch {
	case e == nil:
	case e.Kind == forward.DestinationLost && (e.Gone != 0 || e.Dropped != 0):
		p.note(eventlog.LinkLost, "has a gap: %v", e)
	default:
		p.note(eventlog.LinkRewound, "continues: %v", e)
	}
}

// note makes an event and a line of the log.
func (p *pair) note(kind eventlog.Kind, format string, args ...any) {
	pr, text := p.links.Process, fmt.Sprintf("the link from store %s to store %s %s", p.from, p.to, fmt.Sprintf(format, args...))
	pr.Events.Add(kind, p.service.Known.Name, "%s", text)
	log := pr.Logger.Warn
	if kind.Severity == eventlog.Info {
		log = pr.Logger.Info
	}
	log("link", "event", kind.Name, "from", p.from, "to", p.to, "what", text)
}
