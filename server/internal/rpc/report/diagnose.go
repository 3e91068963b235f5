package report

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// diskProbe is the last measurement of the data disk. A caller holds turn while it uses the rest.
type diskProbe struct {
	turn   chan struct{}
	at     time.Time
	result *perdurepb.DiagnoseResponse
}

// Diagnose implements perdurepb.AdminServer.
func (rep *Reporter) Diagnose(ctx context.Context, _ *perdurepb.DiagnoseRequest) (*perdurepb.DiagnoseResponse, error) {
	received := time.Now()
	r := rep.Describe()
	proto.Merge(r, rep.probeDisk(ctx))
	for _, why := range rep.Unready() {
		r.Unready = append(r.Unready, strings.ToValidUTF8(why, "?"))
	}
	for _, why := range rep.Guard.Access.Unread() {
		r.Issuers = append(r.Issuers, strings.ToValidUTF8(why, "?"))
	}
	for _, p := range rep.Peers.Transport.Peers() {
		d := &perdurepb.DiagnosedPeer{Name: p.Name, Address: p.Address, Outgoing: p.Outgoing, Incoming: p.Incoming, RoundTrip: uint64(p.RoundTrip)}
		if p.LastError != nil {
			d.Problem = strings.ToValidUTF8(p.LastError.Error(), "?")
		}
		r.Peers = append(r.Peers, d)
	}
	r.Received, r.Answered = received.UnixNano(), time.Now().UnixNano()
	return r, nil
}

// probePatience bounds the wait for the probe of a disk. An idle server learns only from that probe that its disk hangs.
const probePatience = 4 * time.Second

// probeDisk returns the fields of a diagnosis that describe the disk.
func (rep *Reporter) probeDisk(ctx context.Context) *perdurepb.DiagnoseResponse {
	hangs := &perdurepb.DiagnoseResponse{DiskHangs: true, DiskProblem: "the disk has not answered for " + probePatience.String() + " or more"}
	if rep.diskHangs() {
		return hangs
	}
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	select {
	case rep.probe.turn <- struct{}{}:
	case <-ctx.Done():
		return hangs
	}
	probed := make(chan *perdurepb.DiagnoseResponse, 1)
	rep.Process.Spawn(func() {
		defer func() { <-rep.probe.turn }()
		if time.Since(rep.probe.at) >= datadir.ProbeEvery {
			rep.probe.result, rep.probe.at = datadir.ProbeDisk(rep.Data), time.Now()
		}
		probed <- rep.probe.result
	})
	select {
	case r := <-probed:
		return r
	case <-ctx.Done():
		return hangs
	}
}
