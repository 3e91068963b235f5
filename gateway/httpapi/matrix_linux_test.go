//go:build integration

package httpapi

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perdure/perdure/server/testrig"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/meter"
)

// The matrix sends wrong requests to every method and every route of a server in a process of its own.
// It measures the memory of that process, so it needs sockets and the real clock.
// The methods come from the protocol's descriptors, their limits from the manual, and the routes
// from their table. So a new method or route is part of it at once.

const (
	matrixCore = "MATRIX_CORE" // makes the test binary the server
	matrixData = "MATRIX_DATA"
	// memoryCap is what the peak of the server's memory must stay below.
	memoryCap = 1 << 30
	// patience bounds every wait.
	patience = apitest.Patience
	// afar is the loopback address whose connections the server takes for those of another machine.
	afar = "127.0.0.2"

	matrixPassword = "a password for tests"
	matrixRealm    = `realm: shop
clusters:
  - name: main
    durability: async
    client_timeout: 5m
    services: [{name: main-1, server: s1}]
    stores:
      - {name: orders, durables: [{name: kitchen, type: shared}]}
      - {name: payroll, durables: [{name: bank, type: shared}]}
endpoints:
  - {name: orders, store: orders, default_durable: kitchen}
  - {name: payroll, store: payroll, default_durable: bank}
security:
  users:
    - {name: shop, allow: [{may: [publish, subscribe], endpoints: [orders]}]}
    - {name: admin, allow: [{may: [write-realm]}, {may: [publish], endpoints: [payroll]}]}
`
)

// TestMatrixServer is the server of the matrix, until its input ends. In other processes it does nothing.
//
//lint:ignore house other processes connect to this server
func TestMatrixServer(t *testing.T) {
	if os.Getenv(matrixCore) == "" {
		return
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	s := must(server.OpenOn(t.Context(), server.Network{
		Listen: func(address string) (net.Listener, error) {
			l, err := net.Listen("tcp", address)
			return twoMachines{l}, err
		},
		Dial: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }, // the other servers are down
		API: func(g *server.Gateway) http.Handler {
			return New(g, Options{Logger: logger, Version: server.Version})
		},
	}, server.Config{
		Name: "s1", Data: os.Getenv(matrixData), Core: os.Getenv(matrixCore), ListenClient: "127.0.0.1:0", ListenPeer: "127.0.0.1:0", ListenOps: "127.0.0.1:0",
	}, logger))
	must(fmt.Fprintln(os.Stdout, s.ClientAddr(), s.OpsAddr()))
	must(io.Copy(io.Discard, os.Stdin))
	if err := (&testrig.Node{Server: s}).Kill(); err != nil {
		t.Error(err)
	}
}

type twoMachines struct{ net.Listener }

func (l twoMachines) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil && strings.HasPrefix(c.RemoteAddr().String(), afar+":") {
		return farConn{c}, nil
	}
	return c, err
}

type farConn struct{ net.Conn }

func (farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 9), Port: 4321} }

// matrix is a server in its own process.
type matrix struct {
	t            *testing.T
	clients, ops string
	pid          int
	known        bool // the server knows its realm
}

func startMatrix(t *testing.T, core string) *matrix {
	t.Helper()
	cmd := exec.Command(must(os.Executable()), "-test.run=^TestMatrixServer$")
	cmd.Env, cmd.Stderr = append(os.Environ(), matrixCore+"="+core, matrixData+"="+t.TempDir()), t.Output()
	input, output := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = input.Close() // the server may have crashed, which Wait reports
		said := must(io.ReadAll(output))
		if err := cmd.Wait(); err != nil {
			t.Errorf("the server: %v\n%s", err, said)
		}
	})
	m := &matrix{t: t, pid: cmd.Process.Pid}
	if _, err := fmt.Fscanln(output, &m.clients, &m.ops); err != nil {
		t.Fatal(err)
	}
	return m
}

// checkPeak checks the most memory that the server has had.
func (m *matrix) checkPeak() {
	text := must(os.ReadFile(fmt.Sprintf("/proc/%d/status", m.pid)))
	peak := must(strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(text)[1]))) << 10
	if m.t.Logf("the server has had %d MiB at most", peak>>20); peak >= memoryCap {
		m.t.Errorf("that is more than %d MiB", memoryCap>>20)
	}
}

// sender is a kind of client.
type sender struct {
	user string // "": anonymous
	from string // its address
}

var (
	nobody  = sender{"", "127.0.0.1"}
	oneShop = sender{"shop", "127.0.0.1"}
)

func (s sender) transport() *http.Transport {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(s.from)}}
	return &http.Transport{DialContext: dialer.DialContext, ExpectContinueTimeout: patience, DisableCompression: true}
}

func (s sender) request(ctx context.Context, method, url string, body io.Reader, headers ...string) *http.Request {
	r := must(http.NewRequestWithContext(ctx, method, url, body))
	if s.user != "" {
		r.SetBasicAuth(s.user, matrixPassword)
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return r
}

// unending is a body that has some bytes, and then neither more nor an end.
type unending struct {
	ctx   context.Context
	close context.CancelFunc
	rest  []byte
}

func unended(ctx context.Context, begin []byte) *unending {
	ctx, cancel := context.WithCancel(ctx)
	return &unending{ctx, cancel, begin}
}

func (b *unending) Read(p []byte) (int, error) {
	if len(b.rest) == 0 {
		<-b.ctx.Done()
		return 0, b.ctx.Err()
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

func (b *unending) Close() error {
	b.close()
	return nil
}

// rpc is a method, and what the manual says of it.
type rpc struct {
	protoreflect.MethodDescriptor
	path         string
	first, later int
	public       bool
}

func allRPCs(t *testing.T) (all []rpc) {
	t.Helper()
	size := func(text string) (n int) {
		var unit string
		_, _ = fmt.Sscan(text, &n, &unit) // an empty cell is 0
		return n << map[string]int{"KiB": 10, "MiB": 20}[unit]
	}
	_, table, _ := strings.Cut(string(must(os.ReadFile("../../api/perdure/v1/README.md"))), "| calls | first request | later requests |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	limits := map[string][2]int{}
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		for _, name := range strings.Split(cells[1], ",") {
			limits[strings.Trim(name, " `")] = [2]int{size(cells[2]), size(cells[3])}
		}
	}
	for _, file := range []protoreflect.FileDescriptor{
		(&perdurepb.ResolveRequest{}).ProtoReflect().Descriptor().ParentFile(), (&perdurepb.ReachRequest{}).ProtoReflect().Descriptor().ParentFile(),
		must(protoregistry.GlobalFiles.FindFileByPath("grpc/health/v1/health.proto")),
	} {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for k := range service.Methods().Len() {
				d := service.Methods().Get(k)
				most := cmp.Or(limits[string(d.Name())], limits["all others"])
				all = append(all, rpc{d, fmt.Sprintf("/%s/%s", service.FullName(), d.Name()), most[0], most[1], service.Name() == "Health"})
			}
		}
	}
	if len(all) < 60 || all[0].first == 0 {
		t.Fatalf("%d methods, and the limits %v", len(all), limits)
	}
	return all
}

// connect opens one connection for gRPC.
func (m *matrix) connect(s sender) *http.ClientConn {
	transport := s.transport()
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetUnencryptedHTTP2(true)
	conn := must(transport.NewClientConn(m.t.Context(), "http", m.clients))
	m.t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
	return conn
}

func (m *matrix) begin(ctx context.Context, conn *http.ClientConn, s sender, path string, body io.Reader, headers ...string) (*http.Response, error) {
	headers = append(headers, "Content-Type", "application/grpc", "Te", "trailers", perdurepb.RelayTo, m.clients)
	return conn.RoundTrip(s.request(ctx, http.MethodPost, "http://"+m.clients+path, body, headers...))
}

// call makes a call, and returns how it ends: the code, the reason and the text.
func (m *matrix) call(conn *http.ClientConn, s sender, path string, body io.Reader, headers ...string) string {
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	answer, err := m.begin(ctx, conn, s, path, body, headers...)
	if err != nil {
		m.t.Fatalf("%s: %v", path, err)
	}
	_, _ = io.Copy(io.Discard, answer.Body) // a reset follows the status if the request has not ended
	_ = answer.Body.Close()
	get := func(name string) string { return answer.Header.Get(name) + answer.Trailer.Get(name) }
	code, err := strconv.Atoi(get("Grpc-Status"))
	if err != nil {
		m.t.Fatalf("%s ends without a status: %v", path, ctx.Err())
	}
	var reason perdurepb.Error
	for b := must(base64.RawStdEncoding.DecodeString(get("Grpc-Status-Details-Bin"))); len(b) > 0; {
		number, _, n := protowire.ConsumeField(b)
		if number == 3 { // the details of a google.rpc.Status
			var detail anypb.Any
			content, _ := protowire.ConsumeBytes(b[1:])
			if err := cmp.Or(proto.Unmarshal(content, &detail), detail.UnmarshalTo(&reason)); err != nil {
				m.t.Fatal(err)
			}
		}
		b = b[n:]
	}
	return fmt.Sprintf("%d %v: %s", code, reason.GetReason(), get("Grpc-Message"))
}

func announced(n int) []byte { return binary.BigEndian.AppendUint32([]byte{0}, uint32(n)) }

func framed(b []byte) []byte { return append(announced(len(b)), b...) }

func field(number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
}

// padded returns a request of n bytes, which are one unknown field.
func padded(n int) []byte {
	for content := n; ; content-- {
		if protowire.SizeTag(1000)+protowire.SizeBytes(content) <= n {
			return field(1000, make([]byte, content))
		}
	}
}

// manyParts returns a request for each repeated field of a message, with as many empty entries as fit into n bytes.
func manyParts(d protoreflect.MessageDescriptor, n int) (requests [][]byte) {
	for i := range d.Fields().Len() {
		switch f := d.Fields().Get(i); {
		case f.IsPacked():
			requests = append(requests, field(f.Number(), make([]byte, (n-8)&^7)))
		case f.Cardinality() == protoreflect.Repeated:
			entry := field(f.Number(), nil)
			requests = append(requests, bytes.Repeat(entry, n/len(entry)))
		case f.Message() != nil:
			for _, part := range manyParts(f.Message(), n-8) {
				requests = append(requests, field(f.Number(), part))
			}
		}
	}
	return requests
}

// bomb is a compressed request that has 30 MiB when it is inflated.
var bomb = sync.OnceValue(func() []byte {
	var b bytes.Buffer
	w := must(gzip.NewWriterLevel(&b, gzip.BestSpeed))
	must(w.Write(padded(30 << 20)))
	return must(b.Bytes(), w.Close())
})

// atTheDoor returns the refusal that a sender gets before the server reads a request, or "".
func (m *matrix) atTheDoor(s sender, diagnosis bool) string {
	switch {
	case !m.known && (!diagnosis || s.from == afar):
		return "REALM_FORMING"
	case m.known && s.user == "":
		return "UNAUTHENTICATED"
	}
	return ""
}

// methods sends wrong requests to every method, directly and as a call that is to be relayed. Idle calls
// that the server admits stay open until ctx ends.
func (m *matrix) methods(ctx context.Context, idle *sync.WaitGroup, s sender) {
	conn := m.connect(s)
	for _, r := range allRPCs(m.t) {
		for _, path := range []string{r.path, perdurepb.RelayedPrefix + r.path} {
			if path != r.path && (r.public || r.Name() == "Reach") {
				continue // no server relays these
			}
			door := m.atTheDoor(s, slices.Contains([]protoreflect.Name{"Status", "Events", "LogLevels", "Diagnose", "Reach"}, r.Name()))
			if r.public {
				door = ""
			}
			check := func(what, want string, body io.Reader, headers ...string) {
				if got := m.call(conn, s, path, body, headers...); !regexp.MustCompile(want).MatchString(got) {
					m.t.Errorf("%s by %v, %s: %s; want %s", path, s, what, got, want)
				}
			}
			// The bodies of these never arrive, so an answer shows that the server has not waited for them.
			tooLarge := "INVALID_ARGUMENT"
			if r.Name() == "RecoverMessages" || r.Name() == "MoveMessages" { // its only request is a batch
				tooLarge = "BATCH_TOO_LARGE"
			}
			check("oversized", cmp.Or(door, fmt.Sprintf("%s: .* the limit is %d;", tooLarge, r.first)), unended(ctx, announced(r.first+1)))
			compressed := framed(bomb())
			compressed[0] = 1
			check("compressed", "^12 .*gzip", unended(ctx, compressed), "Grpc-Encoding", "gzip")
			check("marked as compressed", cmp.Or(door, "INVALID_ARGUMENT: .*compress"), unended(ctx, compressed[:5]))
			if door != "" {
				check("idle", door, unended(ctx, nil))
			} else {
				idle.Go(func() {
					if answer, err := m.begin(ctx, conn, s, path, unended(ctx, announced(r.first))); err == nil {
						_ = answer.Body.Close() // the server has lost its patience
					}
				})
			}
			for _, request := range manyParts(r.Input(), r.first) {
				want := "INVALID_ARGUMENT: .*entries"
				if r.first <= 256<<10 {
					want += "|PERMISSION_DENIED" // a list may have that many entries
				}
				check("in many parts", cmp.Or(door, want), bytes.NewReader(framed(request)))
			}
			if door == "" && !r.public && path == r.path {
				check("as large as it may be", "^0 |PERMISSION_DENIED|has 0 subjects", bytes.NewReader(framed(padded(r.first))))
			}
			if open := openingOf(r); door == "" && open != nil {
				check("oversized later", fmt.Sprintf("^3 .* the limit is %d;", r.later), unended(ctx, append(open, announced(r.later+1)...)))
				for _, request := range manyParts(r.Input(), r.later) {
					check("in many parts later", "INVALID_ARGUMENT: .*entries", unended(ctx, slices.Concat(open, framed(request))))
				}
			}
		}
	}
}

// openingOf returns the frame with which the user opens a stream on its endpoint, or nil if it cannot.
func openingOf(r rpc) []byte {
	var first proto.Message
	switch r.Name() {
	case "Publish":
		first = &perdurepb.PublishRequest{Open: &perdurepb.PublishOpen{Endpoint: "orders"}}
	case "Subscribe":
		first = &perdurepb.SubscribeRequest{Open: &perdurepb.SubscribeOpen{Endpoint: "orders"}}
	case "Inbox", "Reply":
		first = &perdurepb.RepliesRequest{Endpoint: "orders", Secret: bytes.Repeat([]byte{1}, perdurepb.InboxSecretSize)}
	default:
		return nil
	}
	return framed(must(proto.Marshal(first)))
}

// ask returns the status and the body of an answer of the operators' listener.
func (m *matrix) ask(s sender, r *http.Request) string {
	transport := s.transport()
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport, Timeout: patience}).Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }() // it is read
	return fmt.Sprint(answer.StatusCode, " ", string(must(io.ReadAll(answer.Body))))
}

// routes sends wrong requests to every route.
func (m *matrix) routes(s sender) {
	for _, route := range routes {
		method, path, _ := strings.Cut(route.pattern, " ")
		path = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, "orders")
		most, door := maxBody, m.atTheDoor(s, slices.Contains([]string{"/session", "/status", "/health", "/events", "/log-levels"}, path) && method == http.MethodGet)
		switch {
		case route.open && m.known:
			most, door = maxLogin, ""
		case route.open:
			most = maxLogin
		case door == "" && len(route.needs) > 0:
			door = "PERMISSION_DENIED"
		}
		check := func(what, want string, length int, body io.Reader, headers ...string) {
			r := s.request(m.t.Context(), method, "http://"+m.ops+prefix+path, body, append(headers, "Content-Type", "application/json")...)
			r.ContentLength = int64(length)
			if got := m.ask(s, r); !regexp.MustCompile(want).MatchString(got) {
				m.t.Errorf("%s by %v, %s: %.300s; want %s", route.pattern, s, what, got, want)
			}
		}
		// With Expect, the client sends the body only when the server begins to read it.
		check("oversized", cmp.Or(door, "^413 "), most+1, unended(m.t.Context(), nil), "Expect", "100-continue")
		check("compressed", "^415 .*gzip|REALM_FORMING", len(bomb()), bytes.NewReader(bomb()), "Expect", "100-continue", "Content-Encoding", "gzip")
		parts := []byte(`{"":0`)
		for i := 0; len(parts) < min(most, 256<<10)-20; i++ {
			parts = append(strconv.AppendInt(append(parts, `,"`...), int64(i), 36), `":0`...)
		}
		parts = append(parts, '}')
		check("in many parts", cmp.Or(door, "^400 .*more than"), len(parts), bytes.NewReader(parts), "Expect", "100-continue")
		if door != "" {
			check("idle", door, 100, unended(m.t.Context(), []byte("{")))
		}
	}
}

// idleRoutes begins a request on every route, and never ends them.
func (m *matrix) idleRoutes(s sender) {
	for _, route := range routes {
		method, path, _ := strings.Cut(route.pattern, " ")
		conn := must(s.transport().DialContext(m.t.Context(), "tcp", m.ops))
		m.t.Cleanup(func() { _ = conn.Close() }) // the server may have closed it
		login := ""
		if s.user != "" {
			login = "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(s.user+":"+matrixPassword)) + "\r\n"
		}
		must(fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: %s\r\n%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n{", method, prefix+path, m.ops, login, maxLogin))
	}
}

// strangers opens far more health calls than their budget has room for, and waits until the
// server holds no more than that. The calls stay open until ctx ends.
func (m *matrix) strangers(ctx context.Context, idle *sync.WaitGroup, scraper sender) {
	before := m.held(scraper)
	var answered sync.WaitGroup
	for range 40 {
		conn := m.connect(nobody)
		for range 64 {
			answered.Add(1)
			idle.Go(func() {
				answer, err := m.begin(ctx, conn, nobody, "/grpc.health.v1.Health/Watch", bytes.NewReader(framed(nil)))
				if answered.Done(); err == nil { // otherwise the server has ended the connection
					<-ctx.Done()
					_ = answer.Body.Close()
				}
			})
		}
	}
	answered.Wait()
	// The idle calls of users may not all have arrived before.
	eventually(m.t, "strangers hold no more than their budget", func() bool { return m.held(scraper) <= before+meter.StrangersLimit+4<<20 })
}

// held returns what the server holds for its clients.
func (m *matrix) held(scraper sender) int {
	text := m.ask(scraper, scraper.request(m.t.Context(), http.MethodGet, "http://"+m.ops+"/metrics", nil))
	found := regexp.MustCompile(`(?m)^perdure_client_buffer_bytes\S* (\S+)`).FindStringSubmatch(text)
	if found == nil {
		m.t.Fatalf("metrics: %.300s", text)
	}
	return int(must(strconv.ParseFloat(found[1], 64)))
}

// run sends everything. It calls between whenever one kind of request is through.
func (m *matrix) run(senders []sender, scraper sender, between func()) {
	var idle sync.WaitGroup
	defer idle.Wait()
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	for _, s := range senders {
		m.methods(ctx, &idle, s)
		between()
		m.routes(s)
		between()
	}
	for _, s := range senders {
		m.idleRoutes(s)
	}
	m.strangers(ctx, &idle, scraper)
	between()
	m.checkPeak()
}

func TestMatrixOfWrongRequests(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	m := startMatrix(t, "s1=127.0.0.1:1")
	m.known = true
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	connect := func(options ...client.Option) *client.Client {
		c := must(client.Connect(ctx, m.clients, append(options, client.WithConnectTimeout(patience), client.WithRetry(patience))...))
		t.Cleanup(func() { _ = c.Close(t.Context()) }) // the test has ended, and its context, too
		return c
	}
	founder := admin.New(connect())
	must(founder.AddUser(ctx, "admin", matrixPassword))
	must(founder.AddUser(ctx, "shop", matrixPassword))
	login := client.WithCredentials(client.Password("admin", matrixPassword))
	must(connect(login).Admin().ApplyRealm(ctx, []byte(matrixRealm), "shop.yaml"))
	bystander := must(connect(login).Publisher(ctx, "payroll"))
	var confirmed atomic.Int64
	var publishing sync.WaitGroup
	defer publishing.Wait()
	defer cancel()
	publishing.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ; <-tick {
			if _, err := bystander.Publish(ctx, &message.Message{Body: []byte("salary")}); ctx.Err() != nil {
				return
			} else if err != nil {
				t.Errorf("a bystander publishes: %v", err)
				return
			}
			confirmed.Add(1)
		}
	})
	m.run([]sender{nobody, oneShop}, sender{"admin", "127.0.0.1"}, func() {
		before := confirmed.Load()
		eventually(t, "the bystander has published more", func() bool { return confirmed.Load() > before })
		if _, err := must(connect(login).Publisher(ctx, "payroll")).Publish(ctx, &message.Message{Body: make([]byte, 256<<10)}); err != nil {
			t.Fatalf("a new client publishes: %v", err)
		}
	})
}

// A server that does not know its realm answers probes, and a diagnosis for its own machine.
func TestMatrixWithoutAView(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	m := startMatrix(t, "s1=127.0.0.1:1,s2=127.0.0.1:2,s3=127.0.0.1:3")
	far := sender{"", afar}
	get := func(s sender, path, want string) {
		if got := m.ask(s, s.request(t.Context(), http.MethodGet, "http://"+m.ops+path, nil)); !strings.HasPrefix(got, want) {
			t.Errorf("%s by %v: %.300s; want %s", path, s, got, want)
		}
	}
	m.run([]sender{nobody, far, {"shop", afar}}, nobody, func() {
		get(far, "/livez", "200")
		get(far, "/metrics", "503 the realm is not formed")
		get(nobody, prefix+"/events?timeout=90s", "200")
		get(nobody, prefix+"/realm", "503")
	})
}
