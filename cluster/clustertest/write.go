package clustertest

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// WriteOf returns a write of one entry, for tests in packages that do not know Raft's types.
func WriteOf(index, term uint64, data []byte) cluster.Write {
	return cluster.Write{Entries: []*pb.Entry{{Index: &index, Term: &term, Data: data}}}
}
