//go:build integration

package integration

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm"
)

// documentedCalls reads the table of docs/internals/calls.md: which permissions permit a call. Calls
// that everyone may make have an empty list.
func documentedCalls(t *testing.T) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("../../docs/internals/calls.md")
	if err != nil {
		t.Fatal(err)
	}
	words := regexp.MustCompile("`([^`]+)`")
	calls := map[string][]string{}
	for _, line := range strings.Split(string(text), "\n") {
		cells := strings.Split(line, "|")
		if len(cells) != 4 || !strings.HasPrefix(cells[2], " `") {
			continue
		}
		needs := []string{}
		for _, m := range words.FindAllStringSubmatch(cells[1], -1) {
			if m[1] == "credentials" || slices.Contains(realm.Permissions(), m[1]) {
				needs = append(needs, m[1])
			}
		}
		for _, m := range words.FindAllStringSubmatch(cells[2], -1) {
			if _, twice := calls[m[1]]; twice {
				t.Errorf("docs/internals/calls.md has %s in two rows", m[1])
			}
			calls[m[1]] = needs
		}
	}
	return calls
}

// secured is the realm of the matrix. Each permission has a user of its name.
func secured() string {
	var b strings.Builder
	b.WriteString(testRealm + "security:\n  users:\n    - {name: root, allow: [{may: [write-realm]}]}\n")
	for _, p := range realm.Permissions() {
		on := ", endpoints: [flights]"
		switch p {
		case "administer", "coordinate":
			on = ", clusters: ['*']"
		case "read-realm", "write-realm", "backup":
			on = ""
		}
		b.WriteString("    - {name: " + p + ", allow: [{may: [" + p + "]" + on + "}]}\n")
	}
	return b.String()
}

// securedServer opens a server with certificates and the realm of the matrix.
func securedServer(t *testing.T, a *authority) *node {
	t.Helper()
	config := single(t)
	own := a.issue("s1", time.Now().Add(-time.Hour))
	dir := t.TempDir()
	config.TLSCert, config.TLSKey, config.TLSCA = filepath.Join(dir, "crt"), filepath.Join(dir, "key"), filepath.Join(dir, "ca")
	for path, text := range map[string][]byte{config.TLSCert: own.Cert, config.TLSKey: own.Key, config.TLSCA: a.text} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n := open(t, config)
	n.use(a.client(a.issue("root", time.Now())))
	n.apply(secured())
	return n
}

// tokens signs bearer tokens.
type tokens struct {
	t   *testing.T
	key *ecdsa.PrivateKey
}

const tokenIssuer = "https://login.example"

// newTokens returns a signer, and the part of a security section that accepts its tokens.
func newTokens(t *testing.T) (tokens, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k", Algorithm: "ES256", Use: "sig"}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	return tokens{t, key}, fmt.Sprintf("  issuers: [{url: %q, audience: perdure, keys: %q}]\n", tokenIssuer, file)
}

// sign returns the header of a user whose token expires at a time.
func (s tokens) sign(user string, until time.Time) string {
	s.t.Helper()
	by, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: s.key}, (&jose.SignerOptions{}).WithHeader("kid", "k"))
	if err != nil {
		s.t.Fatal(err)
	}
	text, err := jwt.Signed(by).Claims(jwt.Claims{Issuer: tokenIssuer, Audience: jwt.Audience{"perdure"}, Subject: user, Expiry: jwt.NewNumericDate(until)}).Serialize()
	if err != nil {
		s.t.Fatal(err)
	}
	return "Bearer " + text
}

// dial returns a connection with a TLS configuration.
func (n *node) dial(c *tls.Config) *grpc.ClientConn {
	return dialGRPC(n.t, n.ClientAddr(), grpc.WithTransportCredentials(credentials.NewTLS(c)))
}

// use makes the clients of the node connect with a TLS configuration.
func (n *node) use(c *tls.Config) {
	n.t.Helper()
	_ = n.conn.Close() // it was never used
	n.conn = n.dial(c)
	n.messages, n.admin = perdurepb.NewMessagesClient(n.conn), perdurepb.NewAdminClient(n.conn)
}

// fill sets what decides about permissions in a request.
func fill(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	if open := fields.ByName("open"); open != nil {
		fill(m.Mutable(open).Message())
	}
	for name, value := range map[protoreflect.Name]string{"endpoint": "flights", "cluster": "main", "server": "nobody"} {
		if f := fields.ByName(name); f != nil && f.Kind() == protoreflect.StringKind {
			m.Set(f, protoreflect.ValueOfString(value))
		}
	}
}

func newMessage(t *testing.T, d protoreflect.MessageDescriptor) proto.Message {
	t.Helper()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New().Interface()
}

// call sends one request to a method, and returns the error of the first answer. credentials is
// the header authorization, "" for none.
func call(t *testing.T, conn *grpc.ClientConn, credentials, service string, m grpc.MethodInfo) error {
	t.Helper()
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
	if err != nil {
		t.Fatal(err)
	}
	method := found.(protoreflect.ServiceDescriptor).Methods().ByName(protoreflect.Name(m.Name))
	request, answer := newMessage(t, method.Input()), newMessage(t, method.Output())
	fill(request.ProtoReflect())
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if credentials != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", credentials)
	}
	path := "/" + service + "/" + m.Name
	if !m.IsClientStream && !m.IsServerStream {
		return conn.Invoke(ctx, path, request, answer)
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: m.IsClientStream, ServerStreams: m.IsServerStream}, path)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) { // the server may have refused already
		return err
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	return stream.RecvMsg(answer)
}

// refusal returns the reason if an error refuses a call because of who the client is.
func refusal(err error) string {
	for _, d := range status.Convert(err).Details() {
		if e, ok := d.(*perdurepb.Error); ok && e.Reason >= perdurepb.Reason_REASON_UNAUTHENTICATED && e.Reason <= perdurepb.Reason_REASON_THROTTLED {
			produced.Store(e.Reason, true)
			return strings.TrimPrefix(e.Reason.String(), "REASON_")
		}
	}
	return ""
}

// Every method and route answers each kind of client as docs/internals/calls.md says.
func TestEveryCallIsGuarded(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testEveryCallIsGuarded)
}

func testEveryCallIsGuarded(t *testing.T) {
	ours, other := newAuthority(t), newAuthority(t)
	n := securedServer(t, ours)
	signer, issuers := newTokens(t)
	n.apply(secured() + issuers)
	type visitor struct {
		config *tls.Config
		header string
		may    string // its permission
		want   string // the answer to calls that are not for everyone, "" if it depends on may
	}
	bare := ours.client()
	visitors := map[string]visitor{
		"without credentials":     {config: bare, header: "", may: "", want: "UNAUTHENTICATED"},
		"with an expired token":   {config: bare, header: signer.sign("root", time.Now().Add(-time.Hour)), may: "", want: "UNAUTHENTICATED"},
		"with a wrong password":   {config: bare, header: "Basic " + base64.StdEncoding.EncodeToString([]byte("root:guess")), may: "", want: "UNAUTHENTICATED"},
		"with unknown name":       {config: ours.client(ours.issue("stranger", time.Now())), header: "", may: "", want: "PERMISSION_DENIED"},
		"with a stranger's token": {config: bare, header: signer.sign("stranger", time.Now().Add(time.Hour)), may: "", want: "PERMISSION_DENIED"},
	}
	for _, p := range realm.Permissions() {
		visitors["who may "+p] = visitor{config: ours.client(ours.issue(p, time.Now())), may: p}
		visitors["with a token, who may "+p] = visitor{config: bare, header: signer.sign(p, time.Now().Add(time.Hour)), may: p}
	}
	strangers := map[string]*tls.Config{
		"of another authority": ours.client(other.issue("root", time.Now())),
		"expired":              ours.client(ours.issue("root", time.Now().Add(-25*time.Hour))),
	}
	documented := documentedCalls(t)
	conns := map[*tls.Config]*grpc.ClientConn{}
	for _, v := range visitors {
		if conns[v.config] == nil {
			conns[v.config] = n.dial(v.config)
		}
	}
	for service, info := range n.GRPC.GetServiceInfo() {
		for _, m := range info.Methods {
			permissions, ok := documented[m.Name]
			if !ok {
				t.Errorf("docs/internals/calls.md does not say who may call %s", m.Name)
				continue
			}
			for name, v := range visitors {
				want := v.want
				if len(permissions) == 0 || slices.Contains(permissions, v.may) || permissions[0] == "credentials" && want != "UNAUTHENTICATED" {
					want = ""
				} else if want == "" {
					want = "PERMISSION_DENIED"
				}
				err := call(t, conns[v.config], v.header, service, m)
				got := refusal(err)
				if got == "THROTTLED" && strings.Contains(name, "password") {
					got = want // that follows from many wrong passwords
				}
				if got != want {
					t.Errorf("%s by a client %s: %v, want the reason %q", m.Name, name, err, want)
				}
			}
			for name, config := range strangers {
				if err := call(t, n.dial(config), "", service, m); status.Code(err) != codes.Unavailable {
					t.Errorf("%s with a certificate that is %s: %v, want no connection", m.Name, name, err)
				}
			}
		}
	}
	for _, pattern := range n.Probes {
		method, path, _ := strings.Cut(pattern, " ")
		if permissions, ok := documented[path]; !ok || len(permissions) > 0 {
			t.Errorf("docs/internals/calls.md does not say that everyone may ask for %s", path)
		}
		request, err := http.NewRequestWithContext(t.Context(), method, "https://"+n.OpsAddr()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := browser(t, ours.client()).Do(request)
		if err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if answer.StatusCode != http.StatusOK && answer.StatusCode != http.StatusServiceUnavailable {
			t.Errorf("%s: %s", path, answer.Status)
		}
		if err := answer.Body.Close(); err != nil {
			t.Error(err)
		}
	}
}
