package opscmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

func TestDoctorNamesPlainLoginsAndIdleBackupKeys(t *testing.T) {
	const usual = "name: s1\ncore: s1=127.0.0.1:7401\nlisten_client: 127.0.0.1:0\nlisten_peer: 127.0.0.1:0\nlisten_ops: 127.0.0.1:0\n"
	for _, keys := range []string{"", "plain_logins: 192.0.2.0/24\nbackup_every: 6h\n"} {
		file := filepath.Join(t.TempDir(), "server.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "%s%sdata: %q\n", usual, keys, t.TempDir()), 0o600); err != nil {
			t.Fatal(err)
		}
		r := &report{}
		r.examineConfig(t.Context(), file, nil)
		for _, text := range []string{"without TLS", "192.0.2.0/24", "no backups without backup_to"} {
			if got := fmt.Sprint(r); strings.Contains(got, text) != (keys != "") {
				t.Errorf("with the keys %q, the report is wrong about %q: %s", keys, text, got)
			}
		}
	}
}

func TestDoctorAcceptsTheChoicesOfAContainer(t *testing.T) {
	for _, c := range []struct {
		peer, plainLogins string
		attention         int
	}{
		{"127.0.0.1:7401", "0.0.0.0/0", 0},
		{"127.0.0.1:7401", "", 1},
		{"0.0.0.0:7401", "0.0.0.0/0", 1},
	} {
		r := &report{}
		r.machine(&perdurepb.DiagnoseResponse{Server: "s1", PlainLogins: c.plainLogins, Fsyncs: []uint64{1}, Listeners: []*perdurepb.DiagnosedListener{
			{Name: "client", Address: "0.0.0.0:7400", Plain: true}, {Name: "peer", Address: c.peer, Plain: true},
		}}, time.Now())
		if r.finish() != c.attention || !strings.Contains(r.text(0), "can connect without TLS") {
			t.Errorf("%+v:\n%s", c, r.text(0))
		}
	}
}

func TestRelayedCallsAreOnlyANote(t *testing.T) {
	for address, want := range map[string]string{"pod.example:7400": "pod.example:7400 accepts no connection", "127.0.0.1:0": "PERDURE_ADVERTISE_CLIENT"} {
		r := &report{}
		r.reach(&client.Status{}, admin.Diagnosis{Server: "s1", Address: address, Relayed: true, Report: &perdurepb.DiagnoseResponse{}})
		if r.finish() != 0 || !strings.Contains(r.text(0), want) {
			t.Errorf("want only a note with %q:\n%s", want, r.text(0))
		}
	}
}
