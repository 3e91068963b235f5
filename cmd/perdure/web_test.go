//go:build integration

package main

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
)

// TestServerServesAPIAndConsole asks a server as soon as it is ready.
func TestServerServesAPIAndConsole(t *testing.T) {
	for flag, want := range map[string]int{"--ops-hosts=perdure.example": http.StatusOK, "--no-admin-api": http.StatusNotFound} {
		ports, err := fleet.FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		f, err := (&cli.Program{}).NewFleet(t.TempDir(), ports)
		if err != nil {
			t.Fatal(err)
		}
		n := f.Nodes[0]
		ctx, cancel := context.WithCancel(t.Context())
		out := &trigger{text: "server s1 is ready", do: func() {
			defer cancel()
			for _, path := range []string{"/", "/api/v1/health"} {
				if got, err := statusOfPage(ctx, "http://"+n.Ops+path, "perdure.example"); got != want {
					t.Errorf("%s with %s: %d, %v; want %d", path, flag, got, err, want)
				}
			}
		}}
		var log strings.Builder
		if code := run(ctx, []string{"server", "--name", n.Name, "--data", n.Data, "--core", n.Name + "=" + n.Peer,
			"--listen-client", n.Client, "--listen-peer", n.Peer, "--listen-ops", n.Ops, flag}, strings.NewReader(""), out, &log, nil); code != cli.ExitOK {
			t.Errorf("%s: ended with %d, logged %s", flag, code, log.String())
		}
		cancel()
	}
}

func statusOfPage(ctx context.Context, url, host string) (int, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	request.Host = host
	answer, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err
	}
	return answer.StatusCode, answer.Body.Close()
}
