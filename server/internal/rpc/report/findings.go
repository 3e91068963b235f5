package report

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/findings"
)

// addToRealm adds findings to a status, as data and as texts. It skips empty ones.
func addToRealm(r *perdurepb.StatusResponse, list ...findings.Finding) {
	addFindings(&r.Findings, &r.Warnings, &r.Problems, list)
}

// addToCluster is addToRealm for the status of a cluster.
func addToCluster(c *perdurepb.ClusterStatus, list ...findings.Finding) {
	addFindings(&c.Findings, &c.Warnings, &c.Problems, list)
}

func addFindings(data *[]*perdurepb.Finding, warnings, problems *[]string, list []findings.Finding) {
	for _, f := range list {
		if f.Text == "" {
			continue
		}
		*data = append(*data, &perdurepb.Finding{Kind: f.Kind, Server: f.Server, Text: f.Text, Advice: f.Advice, Problem: f.Problem})
		*warnings = append(*warnings, f.String())
		if f.Problem {
			*problems = append(*problems, f.String())
		}
	}
}
