package client

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// Finding is a warning or a problem of a status, as data.
type Finding struct {
	// Kind is a stable name such as "disk-full"; docs/reference/json-output.md lists them.
	Kind string `json:"kind"`
	// Server is set for the kinds that concern one server.
	Server string `json:"server,omitempty"`
	// Text says what is wrong, and Advice what to do. Advice is empty if Text includes it. Their wording may change.
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
	// Problem says that an operator should act now.
	Problem bool `json:"problem"`
}

func findingsOf(sent []*perdurepb.Finding) (list []Finding) {
	for _, f := range sent {
		list = append(list, Finding{Kind: f.Kind, Server: f.Server, Text: f.Text, Advice: f.Advice, Problem: f.Problem})
	}
	return list
}

// mergeFindings adds the findings of another server. During an upgrade, two servers may report the same one with and without its kind.
func mergeFindings(list, more []Finding) []Finding {
	for _, f := range more {
		i := slices.IndexFunc(list, func(known Finding) bool {
			return known == f || known.Text == f.Text && (known.Kind == "" || f.Kind == "")
		})
		switch {
		case i < 0:
			list = append(list, f)
		case f.Kind != "":
			list[i] = f
		}
	}
	return list
}
