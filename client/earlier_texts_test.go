package client

import (
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/findings"
)

// The texts in this file are those of release 0.5.0.

func TestCausesOfEarlierServers(t *testing.T) {
	const full = perdurepb.Reason_REASON_STORE_FULL
	for _, c := range []struct {
		reason               perdurepb.Reason
		text, cause, durable string
	}{
		{full, `store full: durable "a\" is nearly full#1" of store "s" holds 2 messages`, "durable-limit", `a" is nearly full#1`},
		{full, `store full: store "s" holds 9 bytes; 1 more pass byte_limit 9`, "store-limit", ""},
		{full, `store full: store "s" holds 9 bytes; 5 more pass byte_limit 9, and the reserve for workers is used up`, "reserve", ""},
		{full, `store full: store "s" has 5 publish keys of the last 10 minutes, which is its limit`, "publish-keys", ""},
		{full, `durable limit: store "s" has 2 dynamic durables, its dynamic_durable_limit`, "durable-count", ""},
		{full, "cluster main takes no messages now: the disk of server s1 is nearly full; acknowledge messages, or make room", "disk", ""},
		{full, "store s takes no messages now: server s1 is short of memory; acknowledge or purge messages", "memory", ""},
		{full, "dead letter 1:7 would pass a limit of durable w of store s; wait", "durable-limit", "w"},
		{full, "store full: transaction 7 was refused: store full", "", ""},
		{perdurepb.Reason_REASON_PERMISSION_DENIED, `endpoint "e" reaches only its own durables, and not the whole store`, "confined-endpoint", ""},
		{perdurepb.Reason_REASON_SITE_REFUSED, "site west is promoted, but cluster main does not serve yet", "partly-promoted", ""},
		{perdurepb.Reason_REASON_SITE_REFUSED, "the disk of server s1 is nearly full", "", ""},
	} {
		for _, sent := range []*perdurepb.Error{{Reason: c.reason, Message: c.text}, {Reason: c.reason, Message: "x", Cause: c.cause, Durable: c.durable}} {
			if e := errorOf(sent); e.Cause != c.cause || e.Durable != c.durable {
				t.Errorf("{%v} has the cause %q and the durable %q, want %q and %q", sent, e.Cause, e.Durable, c.cause, c.durable)
			}
		}
	}
}

func TestFindingsOfEarlierServers(t *testing.T) {
	for _, want := range []Finding{
		{"virtual-host", "", "virtual host /: it has 2 more problems", "remedy the others to see them", true},
		{"memory", "s1", "server s1 is short of memory: its data takes 60 MiB of 128 MiB", "close clients", true},
		{"disk-hung", "s1", "the disk of server s1 hangs: a write or sync in /data has taken more than 10s", "repair that disk, or kill the server", true},
		{"disk-slow", "s1", "the disk of server s1 is much slower than the others: most of its last syncs took over 1s", "check or replace that disk", true},
		{"cut-off", "s1", "server s1 cannot serve cluster main, because it is cut off from s2", "if the servers run, repair the network between them", true},
		{"shared-server", "s1", "services a and b are both on server s1: losing it loses both; move one", "", false},
		{"nothing-to-recover", "s1", "server s1 keeps an old state that has nothing to recover, in f of its state directory", "", false},
		{"lost-in-promotion", "s1", "server s1 keeps 2 old messages that the cluster may have lost, in f: perdure site lost main exports those", "", false},
		{"", "", "the cluster was formed again, and is loading its saved messages; clients wait", "", true},
	} {
		sent := &perdurepb.StatusResponse{Warnings: []string{findings.Finding(want).String()}}
		if want.Problem {
			sent.Problems = sent.Warnings
		}
		if got := statusOf(sent).Findings; !slices.Equal(got, []Finding{want}) {
			t.Errorf("the findings are %+v, want %+v", got, want)
		}
	}
}

func TestMixedServersReportAFindingOnce(t *testing.T) {
	old := statusOf(&perdurepb.StatusResponse{Warnings: []string{"x"}})
	present := statusOf(&perdurepb.StatusResponse{Findings: []*perdurepb.Finding{{Kind: "sites", Text: "x"}}})
	got := merge(map[string]*Status{"s1": old, "s2": present, "s3": old, "s4": present}).Findings
	if !slices.Equal(got, present.Findings) {
		t.Errorf("the findings are %+v, want %+v", got, present.Findings)
	}
}

func TestLockOutOfEarlierServers(t *testing.T) {
	warning := &perdurepb.Problem{Path: "security", Message: `you are user "ann", and could not change the realm any more`}
	if got := earlierLockedOut([]*perdurepb.Problem{{Path: "security", Message: "x"}, warning}); got != "ann" {
		t.Errorf("the user is %q, want ann", got)
	}
}
