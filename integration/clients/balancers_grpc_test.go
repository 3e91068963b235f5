//go:build clients && linux

package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

const (
	haproxyBase = "defaults\n timeout connect 1m\n timeout client 5m\n timeout server 5m\nlisten perdure\n"
	nginxBase   = "pid nginx.pid;\nerror_log stderr;\nevents {}\n"
)

// The Go client's lean transport works through proxies. Those that end HTTP/2 are its peers, and the others pass its mark on.
func TestGoClientThroughProxies(t *testing.T) {
	streamModule := ""
	if file := os.Getenv("NGINX_STREAM_MODULE"); file != "" {
		streamModule = "load_module " + file + ";\n"
	}
	f := harness.New(t, 1)
	n := f.Nodes[0]
	n.StartWith("--trusted-proxies", "127.0.0.1")
	n.Ready()
	f.Apply(balancedRealm)
	f.Cluster("main")
	for _, proxy := range []struct {
		name   string
		of     balancer
		config string
	}{
		{"haproxy-tcp", haproxy, haproxyBase + " mode tcp\n bind FRONT\n server s1 BACK send-proxy-v2\n"},
		{"haproxy-h2", haproxy, haproxyBase + " mode http\n bind FRONT proto h2\n server s1 BACK proto h2\n"},
		{"nginx-stream", nginx, streamModule + nginxBase + "stream { server { listen FRONT; proxy_pass BACK; } }\n"},
		// This one sends GOAWAY after every 20 calls.
		{"nginx-grpc", nginx, nginxBase + `http {
			access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; scgi_temp_path scgi; uwsgi_temp_path uwsgi;
			server { listen FRONT http2; keepalive_requests 20; client_max_body_size 0; location / { grpc_pass grpc://BACK; } }
		}`},
	} {
		t.Run(proxy.name, func(t *testing.T) {
			front := harness.FreeAddresses(t, 1)[0]
			p := start(t, proxy.of.command(write(t, "proxy.conf", []byte(strings.NewReplacer("FRONT", front, "BACK", n.Client).Replace(proxy.config)))))
			harness.Await(t, patience, "the proxy", func(context.Context) error {
				if !p.running() {
					t.Fatalf("%s has ended", p.cmd)
				}
				conn, err := net.Dial("tcp", front)
				if err != nil {
					return err
				}
				return conn.Close()
			})
			workThrough(t, front, proxy.name)
		})
	}
}

// workThrough uses only one address, and repeats nothing. So each failure of the transport shows.
func workThrough(t *testing.T, address, durable string) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, err := client.Connect(ctx, address, client.WithProxy(client.ProxyAlways), client.WithRetry(client.RetryNever), client.WithConnectTimeout(patience))
	must(t, err)
	defer func() { must(t, c.Close(ctx)) }()
	s, err := c.Subscribe(ctx, "jobs", client.Durable(durable))
	must(t, err)
	p, err := c.Publisher(ctx, "jobs")
	must(t, err)
	var calls sync.WaitGroup
	defer calls.Wait()
	for range 3 {
		calls.Go(func() {
			for range 20 {
				if _, err := c.Publisher(ctx, "none"); !errors.Is(err, client.ErrNoSuchEndpoint) {
					t.Errorf("a publisher for no endpoint: %v", err)
				}
			}
		})
	}
	for i := range 200 {
		body := fmt.Append(nil, i)
		if i%100 == 50 {
			body = bytes.Repeat(body, 2<<20) // more than any window
		}
		_, err := p.Publish(ctx, &message.Message{Body: body})
		must(t, err)
		d, err := s.Receive(ctx)
		must(t, err)
		if !bytes.Equal(d.Body(), body) {
			t.Fatalf("message %d has %d bytes, want %d", i, len(d.Body()), len(body))
		}
		must(t, d.Ack())
	}
}
