package cluster

import (
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestTermAloneIgnoresEarlierAttempts(t *testing.T) {
	log := raft.NewMemoryStorage()
	add := func(index, term uint64, data string) {
		t.Helper()
		if err := log.Append([]*pb.Entry{{Index: &index, Term: &term, Data: []byte(data)}}); err != nil {
			t.Fatal(err)
		}
	}
	want := func(want uint64) {
		t.Helper()
		if got, err := TermAlone(log); got != want || err != nil {
			t.Errorf("term %d, %v; want %d", got, err, want)
		}
	}
	add(1, 3, "a message")
	want(4)
	add(2, 4, "")
	add(3, 5, "")
	want(4)
	if err := log.Compact(1); err != nil {
		t.Fatal(err)
	}
	want(4)
}
