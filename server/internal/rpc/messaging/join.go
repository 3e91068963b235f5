package messaging

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/streaming"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// The leases that a client may ask for, in milliseconds.
const minLease, maxLease = 100, 3_600_000

// joinStream is the stream of a client in a group or at a lock.
type joinStream struct {
	messaging *Messaging
	stream    perdurepb.Messages_JoinServer
	target    *route.Target
	roster    service.RosterStream
	liveness  *streaming.Liveness
	out       *streaming.Outbox[struct{}]  // has one item while unsent is set
	unsent    atomic.Pointer[store.Roster] // a slow client gets only the newest
	answered  atomic.Bool                  // the client has sent a frame after the first
	stopBeat  context.CancelFunc           // ends the wait of beat
	sent      *store.Roster                // the last one, if the client understands kept members; send owns it
	keeps     bool                         // it does

	// Turns of the group own these fields.
	resumes bool        // the client was a member before this stream
	over    bool        // the service has ended the roster stream
	kept    *time.Timer // ends a membership that outlasts its stream
}

// Join implements perdurepb.MessagesServer.
func (msg *Messaging) Join(stream perdurepb.Messages_JoinServer) error {
	open, err := stream.Recv()
	if err != nil {
		return fault.OfReceive(err)
	}
	t, err := msg.Finder.StreamTarget(open.GetEndpoint(), 0)
	if err != nil {
		return fault.Of(err)
	}
	ctx := stream.Context()
	p := &joinStream{messaging: msg, stream: stream, target: t, out: streaming.NewOutbox[struct{}](), keeps: open.GetUnderstandsKept()}
	beating, stopBeat := context.WithCancel(ctx)
	defer stopBeat()
	p.stopBeat = stopBeat
	if err := p.prepare(ctx, open); err != nil {
		return t.StreamFault(err)
	}
	release, err := msg.Streams.Add(guard.OwnerOf(ctx), t.Store.ID, p.out.End)
	if err != nil {
		return err
	}
	defer release()
	t.Service.Group.Go(func(cluster.Now) {
		j := p.roster.Join
		p.resumes = t.Service.Core.Roster(store.RosterName{Lock: j.Lock, Name: j.Name}).Ordinal(j.Member) > 0
		if err := t.Service.Core.JoinRoster(&p.roster); err != nil {
			p.forget()
			p.out.End(err)
		}
	})
	msg.Process.SpawnThen(p.out.End, p.receive)
	err = streaming.Converse(ctx, msg.Process.Spawn, p.out, p.liveness, p.send, func() error { return p.beat(beating) })
	if !msg.Process.Stopping() { // else the client keeps its place, and continues at the next leader
		p.ended(msg.Relay.Interrupted(ctx, err), errors.As(err, new(*fault.Fault)))
	}
	return t.StreamEnd(ctx, err)
}

// ended ends the membership after the end of its stream. If the client will probably resume, the membership
// stays for its lease. The next stream of the client replaces it. byServer is false if the client
// has ended the stream.
func (p *joinStream) ended(interrupted, byServer bool) {
	p.target.Service.Group.Go(func(cluster.Now) {
		// A client gives a stream up if the leader is slow to answer, and opens another.
		impatient := !byServer && p.resumes && !p.answered.Load()
		switch {
		case p.over:
		case !p.roster.Observer && (interrupted || impatient):
			p.kept = time.AfterFunc(time.Duration(p.roster.Join.Lease), p.scheduleLeave)
		default:
			p.leave()
		}
	})
}

// forget records that the service no longer has this stream. It runs in a turn of the group.
func (p *joinStream) forget() {
	p.stopBeat()
	if p.over = true; p.kept != nil {
		p.kept.Stop()
	}
}

// prepare checks the request, and makes the roster stream.
func (p *joinStream) prepare(ctx context.Context, m *perdurepb.JoinRequest) error {
	t, name := p.target, store.RosterName{Lock: m.GetLock(), Name: m.GetName()}
	bad := func(format string, args ...any) error {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, format, args...)
	}
	if err := message.ValidName(name.Name); err != nil {
		return err
	}
	switch ms := m.GetLeaseMs(); {
	case ms != 0 && (ms < minLease || ms > maxLease):
		return bad("%v: the lease must be 100 ms to 1 hour", name)
	case len(m.GetAbout()) > store.MaxDescriptor:
		return bad("%v: the descriptor has %d bytes; at most %d are allowed", name, len(m.GetAbout()), store.MaxDescriptor)
	case m.GetMember() == 0:
		return bad("%v: the member has no id; choose a random one", name)
	case name.Lock && (m.GetSticky() || m.GetWeight() > 0 || m.GetObserver()), !name.Lock && (m.GetSteal() || m.GetNoWait()):
		return bad("%v: sticky, weight and observer are for groups; steal and no_wait are for locks", name)
	}
	if f := t.ReadOnly(); f != nil && name.Lock && !m.GetResume() {
		return f
	}
	lease := cmp.Or(time.Duration(m.GetLeaseMs())*time.Millisecond, t.Cluster.Tuning.ClientTimeout)
	// The last tenth of the lease is for replicating its end. The leader sends heartbeats twice as
	// often as it promises, so that the client has most of its lease left when the leader fails.
	p.liveness = streaming.NewLiveness(min(t.Cluster.Tuning.ClientHeartbeat, lease/5)/2, lease*9/10)
	client := m.GetClient()
	p.roster = service.RosterStream{
		Join: &statepb.Join{
			Lock: name.Lock, Name: name.Name, Member: m.GetMember(), Stream: m.GetStream(), Process: m.GetProcess(), About: m.GetAbout(), Weight: m.GetWeight(),
			Client: strings.ToValidUTF8(client[:min(len(client), message.MaxNameLen)], ""),
			Lease:  int64(lease), Sticky: m.GetSticky(), Resume: m.GetResume(), Steal: m.GetSteal(), NoWait: m.GetNoWait(),
		},
		Observer: m.GetObserver(),
		Changed: func(r *store.Roster) {
			if p.unsent.Swap(r) == nil {
				p.out.Put(struct{}{})
			}
		},
		Refused: func(r store.Result) {
			p.forget()
			p.out.End(fault.OfResult(r))
		},
		Ended: func(why perdurepb.Reason) {
			p.forget()
			if why == perdurepb.Reason_REASON_FORCE_CLOSED {
				p.out.End(fault.Newf(why, "another client has stolen %v", name))
				return
			}
			p.out.End(p.messaging.ending(why, "the stream of "+name.String()))
		},
	}
	return nil
}

// beat sends a heartbeat if a majority has lately confirmed this leader. A heartbeat tells the client
// that it still has its place. A leader that is cut off cannot know that: its successor may give the
// place away before it steps down.
func (p *joinStream) beat(ctx context.Context) error {
	if !p.target.StillLeads(ctx, p.liveness.Heartbeat) {
		return nil // the next heartbeat asks again
	}
	return p.stream.Send(&perdurepb.JoinResponse{})
}

// receive reads heartbeats, and the request to leave.
func (p *joinStream) receive() error {
	for left := false; ; {
		m, err := p.stream.Recv()
		if err != nil {
			return fault.OfReceive(err)
		}
		p.answered.Store(true)
		if p.liveness.Beat(); m.GetLeave() && !left {
			left = true
			p.scheduleLeave()
		}
	}
}

// scheduleLeave takes the client out of its roster. The stream ends without an error when that is stored.
func (p *joinStream) scheduleLeave() { p.target.Service.Group.Go(func(cluster.Now) { p.leave() }) }

// leave does the work of scheduleLeave, in a turn of the group.
func (p *joinStream) leave() {
	p.target.Service.Core.LeaveRoster(&p.roster, func() { p.out.End(io.EOF) })
}

func (p *joinStream) send([]struct{}) error {
	r, member := p.unsent.Swap(nil), p.roster.Join.Member
	place := &perdurepb.Place{HeartbeatMs: uint64((2 * p.liveness.Heartbeat).Milliseconds()), LeaseMs: uint64(p.roster.Join.Lease / 1e6)}
	if r.Lock {
		place.Ordinal = uint32(r.Ordinal(member))
	} else {
		l := p.messaging.lineups.of(p.sent, r)
		place.Ordinal, place.Members, place.Kept = l.ordinals[member], l.members, l.kept
		if p.keeps {
			p.sent = r
		}
	}
	if place.Ordinal == 1 {
		place.Token = r.Token
	}
	return p.stream.Send(&perdurepb.JoinResponse{Place: place})
}
