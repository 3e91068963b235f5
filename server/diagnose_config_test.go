package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// perdure doctor describes a server that has not started yet. It must leave no directory behind, and a missing
// certificate must not hide the other facts.
func TestDiagnoseBeforeTheFirstStart(t *testing.T) {
	const anywhere = "127.0.0.1:0"
	config := Config{
		Name: "s1", Data: filepath.Join(t.TempDir(), "s1"), Core: "s1=127.0.0.1:1",
		ListenClient: anywhere, ListenPeer: anywhere, ListenOps: anywhere, ListenHTTP: anywhere,
	}
	for _, certificate := range []string{"", filepath.Join(t.TempDir(), "missing.pem")} {
		config.TLSCert, config.TLSKey = certificate, certificate
		r, err := config.Diagnose()
		if (err != nil) != (certificate != "") || r.GetServer() != "s1" || len(r.GetListeners()) != 4 || r.GetListeners()[0].GetPlain() != (certificate == "") {
			t.Errorf("with the certificate %q: %v, %v", certificate, r, err)
		}
		if _, err := os.Stat(config.Data); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the data directory exists: %v", err)
		}
	}
}
