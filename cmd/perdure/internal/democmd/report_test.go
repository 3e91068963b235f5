package democmd

import (
	"strings"
	"testing"
)

func TestDemoReportSaysWhatIsWrong(t *testing.T) {
	fine := Report{
		Published: 3, Confirmed: 3, ReplicasIdentical: true,
		Durables: map[string]Durable{"audit": {Distinct: 3}, "delays": {Distinct: 3, OutOfOrder: 2, Redelivered: 1}},
	}
	if wrong := fine.Wrong(); wrong != "" {
		t.Errorf("a report without fault: %s", wrong)
	}
	for _, tc := range []struct {
		want  string
		spoil func(*Report)
	}{
		{"1 messages were not confirmed", func(r *Report) { r.Confirmed-- }},
		{"1 confirmed messages never reached audit", func(r *Report) { r.Durables["audit"] = Durable{Lost: 1} }},
		{"4 confirmed messages never reached delays", func(r *Report) { r.Durables["delays"] = Durable{Lost: 4} }},
		{"2 messages are still pending on delays", func(r *Report) { r.Durables["delays"] = Durable{Pending: 2} }},
		{"the cluster did not report how many messages are pending on audit", func(r *Report) { r.Durables["audit"] = Durable{Pending: -1} }},
		{"1 messages reached audit out of order", func(r *Report) { r.Durables["audit"] = Durable{OutOfOrder: 1} }},
		{"1 messages are stored twice", func(r *Report) { r.Durables["audit"] = Durable{Duplicated: 1} }},
		{"the replicas differ", func(r *Report) { r.ReplicasIdentical = false }},
	} {
		r := fine
		r.Durables = map[string]Durable{"audit": {}, "delays": {}}
		tc.spoil(&r)
		if wrong := r.Wrong(); !strings.Contains(wrong, tc.want) {
			t.Errorf("wrong says %q, want %q", wrong, tc.want)
		}
	}
}
