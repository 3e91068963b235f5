package realmnode

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// GetRealm implements perdurepb.AdminServer.
func (n *Node) GetRealm(ctx context.Context, m *perdurepb.GetRealmRequest) (*perdurepb.GetRealmResponse, error) {
	if err := n.Forming(); err != nil {
		return nil, err
	}
	v := n.View()
	rev, ok := v.At(m.GetRevision())
	if !ok && v.Revision != 0 {
		if found := n.revisionElsewhere(ctx, m.GetRevision()); found != nil {
			return found, nil
		}
	}
	if !ok {
		if v.Revision == 0 {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "no realm definition was applied yet; apply one with perdure realm apply FILE")
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "server %s has no revision %v; the newest is %v, and core servers keep all",
			n.Process.Name, usertext.Revision(m.GetRevision()), usertext.Revision(v.Revision))
	}
	return n.revisionProto(v, rev), nil
}

// Core servers keep all revisions of the realm definition. Other servers have the newest only, and
// ask a core server for earlier ones.

// historyPage is how many revisions one call lists.
const historyPage = 100

// RealmHistory implements perdurepb.AdminServer.
func (n *Node) RealmHistory(ctx context.Context, m *perdurepb.RealmHistoryRequest) (*perdurepb.RealmHistoryResponse, error) {
	if err := n.Forming(); err != nil {
		return nil, err
	}
	v := n.View()
	if complete(v) {
		return history(v, m), nil
	}
	r := askCore(ctx, n, historyCall, m)
	if r == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s has only the newest revision, and no core server answers, which has all; try again later", n.Process.Name)
	}
	return r, nil
}

// complete reports whether a view has all revisions. Those that core servers send have only the
// newest.
func complete(v *catalog.View) bool { return v.Revision <= 1 || len(v.History) > 1 }

func history(v *catalog.View, m *perdurepb.RealmHistoryRequest) *perdurepb.RealmHistoryResponse {
	r := &perdurepb.RealmHistoryResponse{}
	limit := int(min(m.GetLimit(), historyPage))
	if limit == 0 {
		limit = historyPage
	}
	upTo := v.Revision
	if m.GetBefore() != 0 {
		upTo = m.GetBefore() - 1
	}
	var last *catalog.Revision // it waits for the revision before it
	add := func(before *catalog.Revision) {
		changes, _ := last.Changes(before) // Revisions has read the pages
		r.Revisions = append(r.Revisions, &perdurepb.RealmRevision{
			Revision: last.Number, AppliedAt: timeText(last.Stamp), File: last.File, Changes: uint64(changes), Bytes: uint64(len(last.Document)), Moves: last.Moves,
		})
	}
	for rev := range v.Revisions(upTo) {
		if last != nil {
			add(&rev)
		}
		if len(r.Revisions) == limit {
			r.Next = rev.Number + 1
			return r
		}
		last = &rev
	}
	if last != nil {
		add(nil)
	}
	return r
}

// portable is the newest revision in its portable form. Clients ask for it often, and computing it
// reads the whole document.
type portable struct {
	mu       sync.Mutex
	from     []byte // the document as it was applied
	document []byte
}

func (p *portable) of(rev catalog.Revision, newest bool) []byte {
	if !newest {
		return realm.Portable(rev.Document)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.from) != len(rev.Document) || len(p.from) == 0 || &p.from[0] != &rev.Document[0] {
		p.from, p.document = rev.Document, realm.Portable(rev.Document)
	}
	return p.document
}

func (n *Node) revisionProto(v *catalog.View, rev catalog.Revision) *perdurepb.GetRealmResponse {
	return &perdurepb.GetRealmResponse{
		Revision: rev.Number, Document: n.portable.of(rev, rev.Number == v.Revision), AppliedAt: timeText(rev.Stamp), File: rev.File, Lock: LockProto(v.Lock),
	}
}

// revisionElsewhere returns a revision that only other core servers have, or nil.
func (n *Node) revisionElsewhere(ctx context.Context, revision uint64) *perdurepb.GetRealmResponse {
	v := n.View()
	if complete(v) || revision > v.Revision {
		return nil
	}
	return askCore(ctx, n, revisionCall, revision)
}

// Recorded reports whether the realm's history has consecutive revisions, which are not later than
// v. It returns an error if no core server answers.
func (n *Node) Recorded(ctx context.Context, v *catalog.View, revisions ...uint64) (bool, error) {
	m := &perdurepb.RealmHistoryRequest{Before: slices.Max(revisions) + 1, Limit: uint32(len(revisions))}
	has := func(r *perdurepb.RealmHistoryResponse) bool {
		list := r.GetRevisions() // descending
		return len(list) == len(revisions) && list[len(list)-1].GetRevision() == slices.Min(revisions)
	}
	if complete(v) {
		return has(history(v, m)), nil
	}

	// A core server may be behind. So one that has the revisions outweighs all that lack them.
	answered := false
	for _, c := range n.others() {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		r, err := historyCall.AskAt(ctx, n.Peers, c.Addr, m)
		cancel()
		if has(r) {
			return true, nil
		}
		answered = answered || err == nil
	}
	if !answered {
		return false, errors.New("no core server answers, which has the history of the realm")
	}
	return false, nil
}

// askCore asks one core server after the other until one has an answer. It returns nil if none has.
func askCore[Q, A any](ctx context.Context, n *Node, kind peers.Call[Q, *A], question Q) *A {
	for _, c := range n.others() {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		answer, _ := kind.AskAt(ctx, n.Peers, c.Addr, question)
		cancel()
		if answer != nil {
			return answer
		}
	}
	return nil
}

// onRevision answers another server.
func (n *Node) onRevision(_ context.Context, revision uint64) (*perdurepb.GetRealmResponse, error) {
	if v := n.View(); v != nil {
		if rev, ok := v.At(revision); ok {
			return n.revisionProto(v, rev), nil
		}
	}
	return nil, nil
}

// onHistory answers another server.
func (n *Node) onHistory(_ context.Context, m *perdurepb.RealmHistoryRequest) (*perdurepb.RealmHistoryResponse, error) {
	if v := n.View(); v != nil && complete(v) {
		return history(v, m), nil
	}
	return nil, nil
}

// LockProto returns nil for nil, and for a lock that has expired.
func LockProto(l *catalog.Lock) *perdurepb.RealmLock {
	if l == nil || time.Now().UnixNano() >= l.Expires {
		return nil
	}
	return &perdurepb.RealmLock{Owner: l.Owner, Since: timeText(l.Since), Expires: timeText(l.Expires)}
}

func timeText(stamp int64) string { return time.Unix(0, stamp).UTC().Format(time.RFC3339Nano) }
