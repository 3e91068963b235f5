package admin

import (
	"context"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// Verification says what VerifyCluster has found, or how far it has come.
type Verification struct {
	// Whole says that all replicas were read to their end, and that none is damaged now.
	Whole    bool              `json:"whole"`
	Replicas []VerifiedReplica `json:"replicas"`
}

// VerifiedReplica is the part of a Verification for one service.
type VerifiedReplica struct {
	Cluster string `json:"cluster"` // or its part, if the cluster has several storage classes
	Service string `json:"service"`
	Server  string `json:"server"`
	// InMemory says that the replica has nothing on a disk, so nothing was read.
	InMemory bool `json:"in_memory,omitempty"`
	// Entries and Bytes were read. TotalBytes is an estimate of all that is to be read.
	Entries    uint64 `json:"entries"`
	Bytes      uint64 `json:"bytes"`
	TotalBytes uint64 `json:"total_bytes"`
	// Repaired counts the entries and files that this call has repaired, and Damaged the needed entries that are still damaged.
	Repaired uint64 `json:"repaired"`
	Damaged  uint64 `json:"damaged"`
	// Problems describe the damage that remains.
	Problems []string `json:"problems,omitempty"`
	// Unverified says why the replica was not read to its end.
	Unverified string `json:"unverified,omitempty"`
}

// VerifyCluster lets every replica of a cluster read all its data from its disk, and repair damaged entries from the
// other replicas. Their servers also check the files that a start needs, and repair them if they can.
// The cluster keeps working meanwhile. progress, if not nil, is called several times a second.
//
// Damage that remains is not an error, and neither is a server that does not answer: look at [Verification.Whole].
func (a *Client) VerifyCluster(ctx context.Context, cluster string, progress func(*Verification)) (*Verification, error) {
	tries := route.RetryFor(a.router.Config.Retry)
	return route.AskWith(ctx, a.router, "verify cluster", route.Reads, tries, func(ctx context.Context, admin perdurepb.AdminClient) (*Verification, error) {
		ctx, server := listen(ctx, tries)
		defer server.end()
		stream, err := admin.VerifyCluster(ctx, &perdurepb.VerifyClusterRequest{Cluster: cluster})
		if err != nil {
			return nil, err
		}
		for {
			m, err := stream.Recv()
			if err != nil {
				return nil, broken(ctx, err)
			}
			server.heard(true)
			if m.GetDone() {
				return verificationOf(m), nil
			}
			if progress != nil {
				progress(verificationOf(m))
			}
		}
	})
}

func verificationOf(m *perdurepb.VerifyClusterResponse) *Verification {
	v := &Verification{Whole: m.GetDone(), Replicas: []VerifiedReplica{}}
	for _, r := range m.GetReplicas() {
		v.Whole = v.Whole && len(r.GetProblems()) == 0 && r.GetUnverified() == ""
		v.Replicas = append(v.Replicas, VerifiedReplica{
			Cluster: r.GetCluster(), Service: r.GetService(), Server: r.GetServer(), InMemory: r.GetInMemory(),
			Entries: r.GetEntries(), Bytes: r.GetBytes(), TotalBytes: r.GetTotalBytes(),
			Repaired: r.GetRepaired(), Damaged: r.GetDamaged(), Problems: r.GetProblems(), Unverified: r.GetUnverified(),
		})
	}
	return v
}

// Bytes returns how many bytes all replicas have read, and about how many they have to read.
func (v *Verification) Bytes() (read, total uint64) {
	for _, r := range v.Replicas {
		read, total = read+r.Bytes, total+r.TotalBytes
	}
	return read, total
}
