package messaging

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// forksProto returns the forks of a store for clients.
func forksProto(st store.Store) (forks []*perdurepb.Fork) {
	for _, f := range st.Forks() {
		forks = append(forks, &perdurepb.Fork{LastId: uint64(f.Last), Epoch: uint32(f.Epoch)})
	}
	return forks
}

// crossing is what has become of a publisher's session from an earlier epoch.
type crossing struct {
	refused *fault.Fault // why the publisher cannot continue here
	lost    bool         // the store has nothing of the session
}

// cross decides whether a session from another epoch continues. It runs in a turn of the group.
func (p *publishStream) cross(svc *service.Core, st store.Store, open *perdurepb.PublishOpen, opened *perdurepb.PublishOpened) crossing {
	t, epoch, same := p.target, uint16(open.GetEpoch()), open.GetLineage() == opened.Lineage
	fork, forked := st.ForkAfter(epoch)
	empty := fork.Last == 0 && fork.LastSession == 0 // so the lineage does not matter
	switch {
	case outlastsRestore(svc, st, open):
		return crossing{}
	case !open.GetCrossesForks() || !forked || !same && !empty:
		return crossing{refused: fault.Newf(perdurepb.Reason_REASON_EPOCH_CHANGED, "session %d belongs to epoch %d, but store %s is in epoch %d: it is not known whether unconfirmed messages are stored; open a new session",
			open.GetSession(), open.GetEpoch(), t.Store.Name, opened.Epoch)}
	case empty && svc.Suspended(): // the store may still get its saved state
		return crossing{refused: fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "%s", fault.SuspendedText(t.Cluster.Name))}
	}
	_, known := svc.Session(open.GetSession())
	return crossing{lost: !known && open.GetSession() > fork.LastSession}
}

// outlastsRestore reports whether a restored file has brought the publisher's session, and the publisher can continue where that ends.
func outlastsRestore(svc *service.Core, st store.Store, open *perdurepb.PublishOpen) bool {
	session, known := svc.Session(open.GetSession())
	if !known || !st.RestoredFrom(uint16(open.GetEpoch())) {
		return false
	}
	return open.GetCrossesForks() || session.Last+1 >= open.GetFirstUnconfirmed()
}

// resentBy names the unconfirmed batches that a publisher brings across a fork, or returns nil. It runs in a turn of the group.
func resentBy(st store.Store, open *perdurepb.PublishOpen) *statepb.Resent {
	epoch := uint16(open.GetEpoch())
	if open.GetUnconfirmed() == 0 || epoch == st.Epoch() {
		return nil
	}
	r := &statepb.Resent{Store: st.ID()}
	for i := range uint64(min(open.GetUnconfirmed(), publishWindow)) {
		r.Aliases = append(r.Aliases, uint64(alias.OfSequence(epoch, open.GetSession(), open.GetFirstUnconfirmed()+i)))
	}
	return r
}

// noteResent keeps a recovery from storing the first copies of those batches. It waits for the publisher's first batch: from
// then on, the old site can confirm none of them. After a failure, a recovery may only store them twice.
func (p *publishStream) noteResent(ctx context.Context) {
	if _, err := p.target.Propose(ctx, store.AppendTransact(nil, 0, 0, 1, &statepb.Transact{Resent: p.resent})); err != nil {
		p.messaging.Process.Logger.Warn("a recovery will not know the batches that a publisher sends again", "store", p.target.Store.Name, "err", err)
	}
	p.resent = nil
}
