package client_test

import (
	"fmt"
	"testing"
)

// The lag of a service is measured against the leader. An isolated service knows of no newer
// entries, and a dead one says nothing.
func TestLagIsMeasuredAgainstTheLeader(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		w.admin = func(server string, _ any) (any, error) {
			r := statusOf(server)
			for i, svc := range r.Clusters[0].Services {
				if svc.Server == server {
					svc.Applied, svc.Commit = 10, 10
				}
				if server == "s3" { // which leads
					svc.Matched = []uint64{10, 400, 500}[i]
				}
			}
			if server == "s3" {
				r.Clusters[0].Services[2].Applied, r.Clusters[0].Services[2].Commit = 500, 500
			}
			return r, nil
		}
		lags := func() string {
			s, err := c.Admin().Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			var lags []uint64
			for _, svc := range s.Clusters[0].Services {
				lags = append(lags, svc.LagEntries)
			}
			return fmt.Sprint(lags)
		}
		w.kill("s2")
		if got := lags(); got != "[490 100 0]" {
			t.Errorf("the services are %s entries behind", got)
		}
		w.kill("s3")
		if got := lags(); got != "[0 0 0]" {
			t.Errorf("without the leader, the services are %s entries behind", got)
		}
	})
}
