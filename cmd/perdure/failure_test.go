package main

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// If a cluster has no leader, the error names the command that copies the messages on one disk.
func TestWithoutLeaderTheDisksAreNamed(t *testing.T) {
	for command, want := range map[string]string{
		"backup --all d":                   "cluster backup CLUSTER --service SERVICE --file FILE",
		"cluster backup main":              "cluster backup main --service SERVICE --file FILE",
		"store export main flights":        "cluster backup main --service SERVICE --file FILE",
		"store export flights":             "cluster backup CLUSTER --service SERVICE --file FILE",
		"cluster backup main --service m1": "", "status": "", "cluster save main": "",
	} {
		p := &cli.Program{}
		words := strings.Fields(command)
		cmd, rest, err := rootFor(t, p).Find(words)
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.ParseFlags(rest); err != nil {
			t.Fatal(err)
		}
		var errs strings.Builder
		p.Stderr = &errs
		p.Fail(cmd, &client.Error{Reason: "NO_LEADER", Message: "nobody leads"})
		if got := errs.String(); !strings.Contains(got, want) || want == "" && strings.Contains(got, "SERVICE") {
			t.Errorf("%s: %s, want %q", command, got, want)
		}
	}
}
