//go:build clients && linux

package clients

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// balancer is a program with its file in deploy.
type balancer struct {
	file    string
	command func(config string) *exec.Cmd
}

var (
	haproxy = balancer{"haproxy/haproxy.cfg", func(config string) *exec.Cmd { return exec.Command("haproxy", "-db", "-n", "256", "-f", config) }}
	nginx   = balancer{"nginx/nginx.conf", func(config string) *exec.Cmd {
		return exec.Command("nginx", "-e", "stderr", "-p", filepath.Dir(config), "-c", config, "-g", "daemon off; master_process off;")
	}}
)

// start runs the balancer before three addresses, and returns its URL. It appends more to the file.
func (b balancer) start(t *testing.T, servers [3]string, more string) (string, *process) {
	t.Helper()
	text, err := os.ReadFile("../../deploy/" + b.file)
	must(t, err)
	address := harness.FreeAddresses(t, 1)[0]
	pairs := []string{"127.0.0.1:7480", address, "127.0.0.1:7403", servers[0], "127.0.0.1:7413", servers[1], "127.0.0.1:7423", servers[2]}
	for i := 0; i < len(pairs); i += 2 {
		if !bytes.Contains(text, []byte(pairs[i])) {
			t.Fatalf("%s lacks the address %s, which this test replaces", b.file, pairs[i])
		}
	}
	p := start(t, b.command(write(t, filepath.Base(b.file), []byte(strings.NewReplacer(pairs...).Replace(string(text))+more))))
	harness.Await(t, patience, b.file, func(context.Context) error {
		if !p.running() {
			t.Fatalf("%s has ended", p.cmd)
		}
		answer, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return err
		}
		return answer.Body.Close()
	})
	return "http://" + address, p
}

func eachBalancer(t *testing.T, test func(*testing.T, balancer)) {
	for _, b := range []balancer{haproxy, nginx} {
		t.Run(filepath.Dir(b.file), func(t *testing.T) { test(t, b) })
	}
}

// send sends a request from 127.0.0.2, on a new connection. headers are pairs of name and value.
func send(t *testing.T, method, url string, body []byte, headers ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	must(t, err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	answer, err := (&http.Client{Timeout: patience, Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}).Do(r)
	must(t, err)
	t.Cleanup(func() { _ = answer.Body.Close() }) // the test has read what it needs
	return answer
}

func wantAnswer(t *testing.T, answer *http.Response, status int, says string) {
	t.Helper()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != status || !bytes.Contains(text, []byte(says)) {
		t.Errorf("%s %s: %d %.300q, %v; want %d and %q", answer.Request.Method, answer.Request.URL, answer.StatusCode, text, err, status, says)
	}
}

func wantRetry(t *testing.T, url string) {
	t.Helper()
	answer := send(t, "GET", url+"/v1/endpoints/cinema/maps/seats/watch", nil, "Accept", "text/event-stream", "Origin", "http://page.example")
	if h := answer.Header; h.Get("Content-Type") != "text/event-stream" || h.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("the headers are %v", h)
	}
	wantAnswer(t, answer, http.StatusOK, "\nretry: 1000\n\n")
}

const balancedRealm = `
realm: tests
clusters:
  - name: main
    durability: async
    stores:
      - {name: cinema, endpoint: true, max_message_size: 32MiB, durables: [{name: seats, type: map}]}
      - {name: jobs, endpoint: true, max_message_size: 32MiB}
`

// Of the balancer's three addresses, only the last has a server.
func TestBalancerBeforeAServer(t *testing.T) { eachBalancer(t, testBalancerBeforeAServer) }

func testBalancerBeforeAServer(t *testing.T, b balancer) {
	f := harness.New(t, 1)
	f.ServeHTTP()
	n, dead := f.Nodes[0], harness.FreeAddresses(t, 2)
	n.StartWith("--trusted-proxies", "127.0.0.1")
	n.Ready()
	f.Apply(balancedRealm)
	f.Cluster("main")
	url, _ := b.start(t, [3]string{dead[0], dead[1], n.HTTP}, "")
	seats := url + "/v1/endpoints/cinema/maps/seats"

	events := bufio.NewScanner(send(t, "GET", seats+"/watch", nil, "Accept", "text/event-stream").Body)
	await := func(text string) {
		t.Helper()
		for !strings.Contains(events.Text(), text) {
			if !events.Scan() {
				t.Fatalf("the watch has ended before %s: %v", text, events.Err())
			}
		}
	}
	await("event: ready")
	wantAnswer(t, send(t, "PUT", seats+"/keys/a%2F%2Fb%2F..%2Fc", []byte(`{"body":"Ada"}`), "X-Padding", strings.Repeat("x", 15<<10)), http.StatusOK, "version")
	await(`"key":"a//b/../c"`)

	largest := `{"messages":[{"body_base64":"` + base64.StdEncoding.EncodeToString(make([]byte, message.HardMaxMessageSize-1024)) + `"}]}`
	wantAnswer(t, send(t, "POST", url+"/v1/endpoints/jobs/messages?timeout=2m", []byte(largest)), http.StatusOK, "ids")

	wantAnswer(t, send(t, "DELETE", url+"/v1/endpoints/jobs/durables/none", nil, "X-Forwarded-For", "192.0.2.66"), http.StatusNotFound, "NO_SUCH_DURABLE")
	harness.Await(t, patience, "the caller's address in the audit log", func(context.Context) error {
		log, err := os.ReadFile(filepath.Join(n.Data, "audit.log"))
		if err == nil && !bytes.Contains(log, []byte(`"127.0.0.2:`)) {
			return fmt.Errorf("it has %s", log)
		}
		return err
	})

	n.Kill()
	wantRetry(t, url) // the balancer has not noticed the end yet
}

func TestBalancerWithoutServers(t *testing.T) {
	eachBalancer(t, func(t *testing.T, b balancer) {
		url, _ := b.start(t, [3]string(harness.FreeAddresses(t, 3)), "")
		wantRetry(t, url)
		wantAnswer(t, send(t, "GET", url+"/v1/endpoints/jobs/messages", nil), http.StatusServiceUnavailable, "no server answers")
		wantAnswer(t, send(t, "POST", url+"/v1/endpoints/jobs/messages", nil, "Accept", "text/event-stream"), http.StatusServiceUnavailable, "")
		answer := send(t, "POST", url+"/v1/endpoints/jobs/messages", []byte("{}"))
		kind := answer.Header.Get("Content-Type")
		var body struct{ Error map[string]any }
		must(t, json.NewDecoder(answer.Body).Decode(&body))
		if f := body.Error; f["reason"] != "UNAVAILABLE" || f["outcome"] != "not_done" || f["retryable"] != true || kind != "application/json" {
			t.Errorf("the error is %+v, with the type %s", f, kind)
		}
	})
}

// standIn serves in the place of a server, and returns its address. It answers the probes, /readyz with the given status.
func standIn(t *testing.T, readiness int, others http.HandlerFunc) string {
	mux := http.NewServeMux()
	mux.HandleFunc("/livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(readiness) })
	mux.HandleFunc("/", others)
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestBalancerRepeatsNoChange(t *testing.T) {
	eachBalancer(t, func(t *testing.T, b balancer) {
		var got atomic.Int64
		drop := func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // only the count matters
			got.Add(1)
			panic(http.ErrAbortHandler)
		}
		url, _ := b.start(t, [3]string{standIn(t, http.StatusOK, drop), standIn(t, http.StatusOK, drop), standIn(t, http.StatusOK, drop)}, "")
		for range 2 { // nginx then avoids all three
			for method, body := range map[string]string{"PUT": `{"body":"Ada"}`, "DELETE": "", "POST": "{}"} {
				wantAnswer(t, send(t, method, url+"/v1/endpoints/cinema/maps/seats/keys/12A", []byte(body)), http.StatusBadGateway, "answer was lost")
				if times := got.Swap(0); times != 1 {
					t.Errorf("the servers have got a %s %d times", method, times)
				}
			}
		}
		wantRetry(t, url)
	})
}

func TestHAProxyPrefersServersThatAreReady(t *testing.T) {
	says := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }
	}
	cutOff, dead := standIn(t, http.StatusServiceUnavailable, says("cut off")), harness.FreeAddresses(t, 2)
	url, p := haproxy.start(t, [3]string{cutOff, standIn(t, http.StatusOK, says("ready")), dead[0]}, "")
	p.await("ready/s1 is DOWN", 1)
	harness.Await(t, patience, "requests reach only the server that is ready", func(context.Context) error {
		for range 6 {
			if text, err := io.ReadAll(send(t, "GET", url+"/v1", nil).Body); string(text) != "ready" {
				return fmt.Errorf("%q, %v", text, err)
			}
		}
		return nil
	})
	p.signal(syscall.SIGKILL)

	url, p = haproxy.start(t, [3]string{cutOff, dead[0], dead[1]}, "")
	p.await("'ready' has no server available", 1)
	wantAnswer(t, send(t, "GET", url+"/v1", nil), http.StatusOK, "cut off")
}
