//go:build integration

package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perdure/perdure/server"
)

//lint:ignore house commands connect through sockets
func TestProbe(t *testing.T) {
	dir := t.TempDir()
	expect := func(code int, text string, environ []string, args ...string) {
		t.Helper()
		var out strings.Builder
		if got := run(t.Context(), args, nil, &out, &out, environ); got != code || !strings.Contains(out.String(), text) {
			t.Errorf("%q: exit status %d, want %d and %q: %s", args, got, code, text, &out)
		}
	}
	open := func(config server.Config) *server.Server {
		config.Name, config.Data = "s1", t.TempDir()
		config.ListenClient, config.ListenPeer, config.ListenOps = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
		s, err := server.Open(t.Context(), config, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close(t.Context()) }) // the context has ended, so nothing is handed over
		return s
	}

	expect(0, "", nil, "tls", "init", "--dir", dir, "--servers", "s1=127.0.0.1")
	alone := open(server.Config{Core: "s1=127.0.0.1:0", TLSCert: filepath.Join(dir, "s1", "server.crt"), TLSKey: filepath.Join(dir, "s1", "server.key")})
	expect(0, "is ready", nil, "probe", alone.OpsAddr(), "--wait", "--timeout", "1m")
	everywhere := strings.TrimPrefix(alone.OpsAddr(), "127.0.0.1")
	expect(0, alone.OpsAddr(), []string{"PERDURE_LISTEN_OPS=" + everywhere}, "probe", "--timeout", "1m")

	// This server has no TLS, and waits for two others.
	waiting := open(server.Config{Core: "s1=127.0.0.1:0,s2=127.0.0.2:0,s3=127.0.0.3:0"})
	file := filepath.Join(dir, "server.yaml")
	if err := os.WriteFile(file, []byte("listen_ops: "+waiting.OpsAddr()), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(1, "is not ready: realm: waiting for", []string{"PERDURE_CONFIG=" + file}, "probe", "--timeout", "1m")
	expect(0, "is live", nil, "probe", "--config", file, "--live", "--timeout", "1m")

	expect(1, "is not live", nil, "probe", "127.0.0.1:0", "--live", "--wait", "--timeout", "10ms")
	expect(2, "does not exist", nil, "probe", "--config", filepath.Join(dir, "missing.yaml"))
	expect(2, "is not HOST:PORT", nil, "probe", "http://127.0.0.1:7402/readyz")
}
