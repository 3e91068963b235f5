package admin

import (
	"context"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// diagnoseTimeout is how long Diagnose waits for a single server, which measures its disk meanwhile.
const diagnoseTimeout = 8 * time.Second

// Diagnosis is what a server reports about its machine and its configuration.
type Diagnosis struct {
	Server  string
	Address string
	// Relayed says that the client has no connection to Address, and reached the server through another one.
	Relayed bool
	// Problem says why the server gave no report. The remaining fields are empty then.
	Problem *ServerProblem
	Report  *perdurepb.DiagnoseResponse
	// Skew is how far the server's clock is ahead of the client's. The true value differs by
	// SkewError at most.
	Skew, SkewError time.Duration
}

// Diagnose asks all servers for the facts that perdure doctor judges. Each server measures its data
// disk for a moment.
func (a *Client) Diagnose(ctx context.Context) ([]Diagnosis, error) {
	servers, err := a.everyServer(ctx, "diagnose", "")
	if err != nil {
		return nil, err
	}
	all := make([]Diagnosis, len(servers))
	var asking sync.WaitGroup
	for i, s := range servers {
		asking.Go(func() { all[i] = a.diagnose(ctx, s) })
	}
	asking.Wait()
	return all, nil
}

func (a *Client) diagnose(ctx context.Context, s namedServer) Diagnosis {
	d := Diagnosis{Server: s.name, Address: s.address}
	var sent, back time.Time
	r, err := askServer(ctx, a.router, s, diagnoseTimeout, func(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.DiagnoseResponse, error) {
		defer func() { back = time.Now() }()
		sent = time.Now()
		return admin.Diagnose(ctx, &perdurepb.DiagnoseRequest{})
	})
	if err != nil {
		problem := serverProblem(s.name, err)
		d.Problem = &problem
		return d
	}
	// As in NTP: the way there and the way back count as equally long.
	there, hither := time.Unix(0, r.Received).Sub(sent), back.Sub(time.Unix(0, r.Answered))
	d.Report, d.Skew, d.SkewError = r, (there-hither)/2, max(0, (there+hither)/2)
	if cc, err := a.router.Conn(s.address); err == nil {
		d.Relayed = a.router.MayDial(s.address) && !cc.Soon(ctx)
	}
	return d
}
