package report

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/datadir"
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
	select {
	case rep.probe.turn <- struct{}{}:
		defer func() { <-rep.probe.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if time.Since(rep.probe.at) >= datadir.ProbeEvery {
		rep.probe.result, rep.probe.at = datadir.ProbeDisk(rep.Data), time.Now()
	}
	r := rep.Describe()
	proto.Merge(r, rep.probe.result)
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
