package scrub

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/pace"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

const (
	// A server answers verifyCall after shareTime or shareBytes, so that the progress moves.
	shareTime  = 250 * time.Millisecond
	shareBytes = 64 << 20
	// shareTimeout bounds that call. The last one also reads all pages, and the files that a start needs.
	shareTimeout = 2 * time.Minute
	// progressEvery is how often a client hears of the progress.
	progressEvery = 200 * time.Millisecond
)

// verifyCall lets a server verify the next share of a replica. It keeps no state between the calls.
const verifyCall = peers.Call[share, verified](peers.CallVerify)

// share is the question of verifyCall. Next and Until are 0 at first.
type share struct {
	Cluster, Seat uint64
	Next, Until   uint64
}

// verified is its answer.
type verified struct {
	Next, Until              uint64   // equal at the end
	Entries, Bytes, Repaired uint64   // of this share
	Total                    uint64   // bytes of all shares, roughly; only in the first answer
	Unverified               string   // why the server cannot continue
	Damaged                  uint64   // at the end
	Problems                 []string // the same
}

// verifySome answers verifyCall.
func (m *Mender) verifySome(ctx context.Context, q share) (verified, error) {
	h := m.Services.Find(q.Cluster, q.Seat)
	if h == nil || !h.Running() {
		return verified{Unverified: "it does not run: " + hosted.Unready(h)}, nil
	}
	if !h.Joined() {
		return verified{Unverified: "it has a new replica, which still copies the data"}, nil
	}
	a := verified{Next: q.Next, Until: q.Until}
	if a.Until == 0 {
		a.Until, a.Total = end(h.Log), h.Log.StoredBytes()
	}
	yield := pace.Yielding(ctx, pace.Quarter, m.Services.Appended) // only for the entries, because the last share has a time limit
	var err error
	for began := time.Now(); err == nil && a.Next < a.Until; {
		if a.Bytes >= shareBytes || time.Since(began) >= shareTime {
			return a, nil
		}
		var v raftlog.Verified
		v, err = h.Log.Verify(cluster.Range{Lo: a.Next, Hi: a.Until}, stepEntries, stepBytes)
		a.Next, a.Entries, a.Bytes, a.Repaired = v.Next, a.Entries+v.Entries, a.Bytes+v.Bytes, a.Repaired+v.Repaired
		err = cmp.Or(err, yield())
	}
	if err == nil {
		raftlog.SyncCheckpoints(h.Log) // the verdict leaves out the entries that no message needs, so no start may need them
		err = h.Log.VerifyPages(func(int) error { return ctx.Err() })
	}
	m.judge(h, err)
	if err == nil || errors.Is(err, raftlog.ErrCorrupt) {
		var restored uint64
		restored, err = m.verifyFiles(ctx, startNeeds(h), func(int) error { return ctx.Err() })
		a.Repaired += restored
	}
	if err != nil {
		a.Unverified = fault.Plain(err)
	}
	a.Next, a.Damaged = a.Until, m.Damaged(ctx, h)
	a.Problems, _ = m.Condition(ctx, h)
	return a, nil
}

// VerifyCluster implements perdurepb.AdminServer. Any server can do it, because it only asks the servers of the replicas.
func (m *Mender) VerifyCluster(q *perdurepb.VerifyClusterRequest, stream grpc.ServerStreamingServer[perdurepb.VerifyClusterResponse]) error {
	if err := m.Realm.Forming(); err != nil {
		return err
	}
	v := m.Realm.View()
	parts := v.Parts(q.GetCluster())
	if c := v.Cluster(q.GetCluster()); len(parts) == 0 && c != nil {
		parts = append(parts, c)
	}
	if len(parts) == 0 {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "no cluster %q in the realm's revision %v", q.GetCluster(), usertext.Revision(v.Revision))
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	release, err := m.Streams.AddOwn(cancel)
	if err != nil {
		return err
	}
	defer release()
	if err := m.Process.SendUntil(ctx, func(ctx context.Context) error { return m.verifyAll(ctx, parts, stream.Send) }); err != nil {
		return fault.Of(err)
	}
	return nil
}

// verifyAll verifies all replicas of some clusters at once, and sends the progress and the result.
func (m *Mender) verifyAll(ctx context.Context, parts []*catalog.ClusterView, send func(*perdurepb.VerifyClusterResponse) error) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex // guards all
	all := new(perdurepb.VerifyClusterResponse)
	for _, c := range parts {
		for _, s := range c.Present() {
			r := &perdurepb.VerifiedReplica{Cluster: c.Name, Service: s.Name, Server: s.ServerName, InMemory: s.Durability == realm.Memory}
			all.Replicas = append(all.Replicas, r)
			wg.Go(func() {
				m.verifyReplica(ctx, c.ID, s, func(a verified) {
					mu.Lock()
					defer mu.Unlock()
					r.Entries, r.Bytes, r.Repaired = r.Entries+a.Entries, r.Bytes+a.Bytes, r.Repaired+a.Repaired
					r.Damaged, r.Problems, r.Unverified, r.Done = a.Damaged, a.Problems, a.Unverified, a.Next >= a.Until || a.Unverified != ""
					if r.TotalBytes = max(cmp.Or(a.Total, r.TotalBytes), r.Bytes); r.Done {
						r.TotalBytes = r.Bytes
					}
				})
			})
		}
	}
	for process.Pause(ctx, progressEvery) {
		mu.Lock()
		now := proto.CloneOf(all)
		mu.Unlock()
		now.Done = !slices.ContainsFunc(now.Replicas, func(r *perdurepb.VerifiedReplica) bool { return !r.Done })
		if ctx.Err() != nil { // then replicas may be done for that reason
			break
		}
		if err := send(now); err != nil || now.Done {
			return err
		}
	}
	return context.Cause(ctx)
}

// verifyReplica asks the server of a service for one share after the other, and passes on each answer.
func (m *Mender) verifyReplica(ctx context.Context, clusterID uint64, s catalog.ServiceView, got func(verified)) {
	for q := (share{Cluster: clusterID, Seat: s.ReplicaID}); ; {
		a, err := m.askShare(ctx, s.ServerID, q)
		if err != nil {
			a.Unverified = "its server does not answer"
		}
		if got(a); a.Next >= a.Until || a.Unverified != "" {
			return
		}
		q.Next, q.Until = a.Next, a.Until
	}
}

func (m *Mender) askShare(ctx context.Context, server uint64, q share) (verified, error) {
	if server == 0 || m.Peers.Down()[server] {
		return verified{}, errAway
	}
	ctx, cancel := context.WithTimeout(ctx, shareTimeout)
	defer cancel()
	return verifyCall.Ask(ctx, m.Peers, server, q)
}
