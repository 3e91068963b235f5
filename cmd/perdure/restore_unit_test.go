package main

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/clustercmd"
)

// A failed restoration names the commands that help, and keeps its reason.
func TestRestoreFailure(t *testing.T) {
	m := &backup.Manifest{Clusters: []backup.Cluster{{Name: "it's", File: backup.File{Name: "cluster-1.state"}}}}
	cause := &client.Error{Reason: "NO_LEADER", Message: "nobody leads"}
	for _, tc := range []struct {
		err             error
		reason, message string
	}{
		{&backup.UnfinishedError{Cluster: "a", Err: cause}, "NO_LEADER", "cluster a: repeat the command to continue: nobody leads"},
		{&backup.UnfinishedError{Cluster: "a", Loaded: true, Err: cause}, "NO_LEADER", "cluster a is loaded and not resumed; repeat the command: nobody leads"},
		{&backup.UnfinishedError{Cluster: "a", Err: &backup.Error{Reason: backup.Different, Message: "it differs"}}, "DIFFERENT", "cluster a: repeat the command to continue: it differs"},
		{&backup.Error{Reason: backup.NotEmpty, Message: "it has been used", Cluster: "it's"}, "NOT_EMPTY",
			`it has been used, or delete its messages and replace them with perdure cluster suspend 'it'\''s' and perdure cluster load 'it'\''s' copy/cluster-1.state --replace`},
		{&backup.Error{Reason: backup.NoBackup, Message: "it has no manifest.json"}, "FAILED", "it has no manifest.json"},
		{cause, "NO_LEADER", "nobody leads"},
	} {
		if c := cli.Describe(clustercmd.RestoreFailure(tc.err, "copy", m)); c.Reason != tc.reason || c.Message != tc.message {
			t.Errorf("%v: %s %q, want %s %q", tc.err, c.Reason, c.Message, tc.reason, tc.message)
		}
	}
}
