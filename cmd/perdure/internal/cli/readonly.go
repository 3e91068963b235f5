package cli

import (
	"fmt"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
)

// ReadOnlyResult says what a command `read-only` or `read-write` did to the realm, a cluster or a
// store. Its JSON keys are stable.
type ReadOnlyResult struct {
	Cluster  string    `json:"cluster,omitempty"`
	Store    string    `json:"store,omitempty"`
	ReadOnly bool      `json:"read_only"`
	Until    time.Time `json:"until,omitzero"`
	Warnings []string  `json:"warnings,omitempty"`
}

// NewReadOnlyResult returns the result for what the servers answered.
func NewReadOnlyResult(cluster, store string, readOnly bool, s *admin.Switched) ReadOnlyResult {
	return ReadOnlyResult{cluster, store, readOnly, s.Until, s.Warnings}
}

// PrintReadOnly prints a result in a line. Warnings go to the standard error output.
func (p *Program) PrintReadOnly(r ReadOnlyResult) error {
	what, state := "realm", "read-write"
	switch {
	case r.Store != "":
		what = "store " + Cell(r.Store) + " of cluster " + Cell(r.Cluster)
	case r.Cluster != "":
		what = "cluster " + Cell(r.Cluster)
	}
	if r.ReadOnly {
		state = "read-only"
	}
	if !r.Until.IsZero() {
		state += " until " + r.Until.Local().Format("Mon 2006-01-02 15:04:05 -07:00")
	}
	for _, w := range r.Warnings {
		fmt.Fprintf(p.Stderr, "perdure: warning: %s\n", usertext.Shown(w))
	}
	_, err := fmt.Fprintf(p.Stdout, "%s: %s\n", what, state)
	return err
}
