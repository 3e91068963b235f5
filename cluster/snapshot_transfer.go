package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// resumeWithin is how long a replica keeps what it has of an interrupted snapshot. That takes
// disk space. The leader usually sends the next snapshot within seconds.
const resumeWithin = 10 * time.Minute

// damagedPause is the time between two snapshots that fail at a damaged entry. Each takes a checkpoint, and the next one
// fails too, until a member returns or the operator deletes the messages.
const damagedPause = 10 * time.Second

var (
	errOutrun  = errors.New("cluster: the log has outrun this snapshot; the next one resumes it")
	errDeposed = errors.New("cluster: this replica does not lead any more; the next leader's snapshot resumes this one")
)

// send streams a snapshot to another replica.
func (g *Group) send(s SnapshotSend) {
	to := s.Message.GetTo()
	g.logger.Info("sending snapshot", "to", to, "index", s.Message.GetSnapshot().GetMetadata().GetIndex())
	p := &pacer{g: g, applied: g.replica.edges.total, rested: time.Now()}
	o := &outgoing{capture: s.Capture, live: s.Live, pace: p.wait, stale: func() error { return g.stale(s.Capture.Applied()) }}
	g.host.sendSnapshot(g.places.of(to), g.envelope(s.Message), s.Message, o.stream, func(err error) {
		p.hold(false)
		if err := errors.Join(err, s.Capture.Close()); errors.Is(err, errOutrun) {
			g.logger.Info("snapshot will be resumed", "to", to, "why", err)
		} else if err != nil {
			g.logger.Warn("snapshot not sent", "to", to, "err", err)
		}
		if !errors.Is(err, ErrDamaged) {
			g.Go(func(Now) { g.replica.SnapshotSent(to, err) })
			return
		}
		time.AfterFunc(damagedPause, func() { // Raft sends no other snapshot until then
			g.Go(func(Now) {
				if g.replica.term == s.Message.GetTerm() {
					g.replica.SnapshotSent(to, err)
				}
			})
		})
	})
}

// stale returns an error if the log may not reach back to a snapshot any more when the
// receiver has installed it. The receiver would need another one at once, and that could go
// on for ever. Instead, the next snapshot resumes this one. It is smaller, so the log grows
// less meanwhile.
func (g *Group) stale(applied uint64) (err error) {
	do := g.Do(context.Background(), func(Now) {
		if g.replica.outruns(applied) {
			err = errOutrun
		}
	})
	return errors.Join(do, err)
}

// outruns reports whether more than half of the log that a leader keeps for others lies
// behind an index. The other half is for the time until the receiver asks for it.
func (r *Replica) outruns(index uint64) bool {
	return r.edges.behind(r.retention().Leader/2) > index
}

// interrupted is what a replica has of a snapshot that was cut off. Only the goroutine that
// has set Group.receiving uses it.
type interrupted struct {
	snapshot *incoming
	expiry   *time.Timer
}

// receiveSnapshot receives a snapshot and hands it to the replica.
func (g *Group) receiveSnapshot(server uint64, e Envelope, m *pb.Message, body io.Reader) error {
	if e.Epoch != g.cfg.Epoch || e.To != g.cfg.ID {
		return fmt.Errorf("cluster: group %s: a snapshot for replica %d of epoch %d, here is %d of epoch %d", g.cfg.Name, e.To, e.Epoch, g.cfg.ID, g.cfg.Epoch)
	}
	if !g.cfg.ofEra(m) {
		return fmt.Errorf("cluster: group %s: a snapshot of era %d, here is era %d", g.cfg.Name, EraOf(m.GetTerm()), g.cfg.Era)
	}
	g.places.heard(e.From, server)
	// Receive one snapshot at a time, until it is installed or refused. A second one
	// would discard the generation of the first.
	if !g.receiving.CompareAndSwap(false, true) {
		return fmt.Errorf("cluster: group %s: another snapshot is being received", g.cfg.Name)
	}
	in, err := g.beginSnapshot(m.GetSnapshot().GetMetadata(), body)
	if err == nil {
		if err = in.read(counted{body, &g.arrived}); err != nil {
			err = errors.Join(err, g.interrupt(in, err))
		}
	}
	if err != nil {
		if g.cfg.space() == SpaceNone {
			select {
			case <-time.After(refusePause):
			case <-g.done:
			}
		}
		g.receiving.Store(false)
		if g.stoppedNow() {
			g.forgetInterrupted()
		}
		return err
	}
	if !g.post(func(box *inbox) { box.snapshots = append(box.snapshots, arrived{m, in.to}) }) {
		return errors.Join(ErrStopped, in.to.Abort())
	}
	return nil
}

// beginSnapshot prepares for a snapshot. If it can resume an interrupted one, it offers what
// has arrived of that. Otherwise it begins a generation.
func (g *Group) beginSnapshot(meta *pb.SnapshotMetadata, body io.Reader) (*incoming, error) {
	was := g.interrupted
	g.interrupted = interrupted{}
	if was.snapshot != nil {
		was.expiry.Stop()
		// Without space, a receiver must keep all that arrives in memory until it fits.
		if offering, ok := body.(Offering); ok && g.cfg.space() == SpaceEnough {
			was.snapshot.meta, was.snapshot.offered = meta, true
			return was.snapshot, g.offer(offering, was.snapshot)
		}
	}
	g.arrived.Store(0)
	in := &incoming{meta: meta}
	// The log is called in a turn, as it demands. This discards an interrupted snapshot.
	var err error
	if do := g.Do(context.Background(), func(Now) { in.to, err = g.log.Receive(meta) }); do != nil {
		return nil, do
	}
	return in, err
}

func (g *Group) offer(to Offering, in *incoming) error {
	err := to.Offer(in.held.encode())
	if err != nil {
		err = fmt.Errorf("%w: offer what has arrived before: %w", errCutOff, err)
		err = errors.Join(err, g.interrupt(in, err))
	}
	return err
}

// interrupt keeps a snapshot that ended with an error, if another one can resume it.
// Otherwise it discards it.
func (g *Group) interrupt(in *incoming, why error) error {
	_, resumes := in.to.(Resumer)
	if !resumes || !errors.Is(why, errCutOff) || len(in.held.ranges) == 0 || g.cfg.space() != SpaceEnough {
		return in.to.Abort()
	}
	g.interrupted = interrupted{in, time.AfterFunc(resumeWithin, g.forgetInterrupted)}
	return nil
}

// forgetInterrupted discards an interrupted snapshot, unless another one is being received.
func (g *Group) forgetInterrupted() {
	if !g.receiving.CompareAndSwap(false, true) {
		return
	}
	if was := g.interrupted; was.snapshot != nil {
		was.expiry.Stop()
		_ = was.snapshot.to.Abort() // the next opening removes unreferenced generations
	}
	g.interrupted = interrupted{}
	g.receiving.Store(false)
}

// stoppedNow reports whether the group takes no more input.
func (g *Group) stoppedNow() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopped()
}
