//go:build integration

package integration

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The exporter refuses an authority for a collector without TLS. The variable may be meant for
// another program.
//
//lint:ignore house a server reaches its collector only through sockets
func TestVariablesOfOpenTelemetryStopNoServer(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	ca := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(ca, newAuthority(t).text, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", ca)
	config := single(t)
	config.TraceEndpoint = collector.URL
	if n := open(t, config); n.Tracing != nil || !strings.Contains(n.log.String(), "tracing is off") {
		t.Errorf("tracing is %v, and the log has:\n%s", n.Tracing, n.log)
	}
}
