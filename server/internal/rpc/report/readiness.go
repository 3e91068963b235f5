package report

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Unready lists the reasons why this server is not ready. It is empty if the server is
// ready.
func (rep *Reporter) Unready() []string { return slices.Concat(rep.problems()) }

// problems lists the reasons why this server is not ready, and its pauses: for the rise of the realm, a suspension or a standby site.
func (rep *Reporter) problems() (problems, pauses []string) {
	if rep.Process.Stopping() {
		return []string{"the server is stopping"}, nil
	}
	if why := rep.Process.Fitness.Verdicts().Disk.String(); why != "" {
		return []string{why}, nil
	}
	if expired, _ := rep.TLS.Expiring(time.Now()); len(expired) > 0 {
		return expired, nil
	}
	if why := rep.Realm.Unready(); why != "" {
		return []string{"realm: " + why}, nil
	}
	if err := rep.Guard.SettingUp(); err != nil {
		problems = append(problems, "realm: "+fault.Of(err).Text)
	}
	// A server outside the core, and a read replica, would not miss a leader.
	if why := rep.Process.Fitness.Verdicts().Network.String(); why != "" {
		problems = append(problems, why)
	}
	v := rep.Realm.View()
	if why := rep.Realm.BelowMinimum(v); why != "" {
		pauses = append(pauses, why)
	}
	for i := range v.Clusters {
		c := &v.Clusters[i]
		suspended := false
		for _, svc := range c.Present() {
			if svc.ServerName == rep.Process.Name {
				h := rep.Services.Find(c.ID, svc.ReplicaID)
				if why := hosted.Unready(h); why != "" {
					problems = append(problems, fmt.Sprintf("service %s of cluster %s: %s", svc.Name, c.Name, why))
				}
				suspended = suspended || h != nil && h.Suspended.Load()
			}
		}
		if suspended {
			why := fault.SuspendedText(c.Name)
			if failed := rep.StartLoads.Why(c); failed != "" {
				why = "cluster " + c.Name + " is suspended: " + failed
			}
			pauses = append(pauses, why)
		}
		if why := rep.Services.WhyHeld(c); why != "" {
			pauses = append(pauses, why)
		}
	}
	return problems, pauses
}

// Readiness is gRPC's health service: SERVING means what /readyz calls ready. Check
// reads the current state. Clients that watch are told after each pass of the
// reconciler, which runs whenever something changes and once a second.
type Readiness struct {
	*health.Server
	reporter *Reporter
}

// healthNames are the service names that a client may ask for.
var healthNames = []string{"", perdurepb.Messages_ServiceDesc.ServiceName, perdurepb.Admin_ServiceDesc.ServiceName}

func newReadiness(rep *Reporter) *Readiness {
	r := &Readiness{health.NewServer(), rep}
	r.set(healthpb.HealthCheckResponse_NOT_SERVING)
	return r
}

func (r *Readiness) set(status healthpb.HealthCheckResponse_ServingStatus) {
	for _, name := range healthNames {
		r.SetServingStatus(name, status)
	}
}

func (r *Readiness) status() healthpb.HealthCheckResponse_ServingStatus {
	if len(r.reporter.Unready()) > 0 {
		return healthpb.HealthCheckResponse_NOT_SERVING
	}
	return healthpb.HealthCheckResponse_SERVING
}

// Refresh tells the clients that watch.
func (r *Readiness) Refresh() { r.set(r.status()) }

// Check implements healthpb.HealthServer.
func (r *Readiness) Check(ctx context.Context, m *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if r.reporter.Realm.Sited() || r.reporter.Realm.MayBeSecond() {
		_ = grpc.SetHeader(ctx, metadata.Pairs(realmnode.StandingHeader, "yes")) // a stranger learns no more; it fails only outside a call
	}
	for _, name := range healthNames {
		if name == m.GetService() {
			return &healthpb.HealthCheckResponse{Status: r.status()}, nil
		}
	}
	return nil, status.Errorf(codes.NotFound, "no service %q; ask for perdure.v1.Messages, or for none", m.GetService())
}

// Ready reports whether the server does everything that the realm requires of it. Suspended
// clusters do not count, nor do those that wait for their standby site.
func (rep *Reporter) Ready() bool {
	problems, _ := rep.problems()
	return len(problems) == 0
}
