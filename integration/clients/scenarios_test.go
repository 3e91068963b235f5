//go:build clients && linux

package clients

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/message"
)

// values is a message with fields of each type. Each package reads it, and writes it from values of its own language.
const values = `{"key":"k","headers":{"h":"v"},"body_base64":"/wA=","fields":{
	"most":9223372036854775807,"least":-9223372036854775808,"odd":[9007199254740993,0],
	"floats":[0.5,1e21,9223372036854775808.0],"infinite":{"_float64":"-Inf"},"text":"say \"12\" \\ 34 ü😀","yes":true,
	"bytes":{"_bytes":"AP8="},"time":{"_time":"2001-01-02T03:04:05.678Z"},"none":[],"nested":{"n":7}}}`

// TestScenarios runs the scenarios of each package, and the example of its README.
func TestScenarios(t *testing.T) {
	for _, p := range playScenarios(t) {
		p.succeeds()
		t.Log(p.output())
	}
}

// playScenarios returns the ended process of each language.
func playScenarios(t *testing.T) []*process {
	definition := `
realm: tests
clusters:
  - name: main
    stores:
      - {name: default, endpoint: true}
      - {name: unused, endpoint: true} # never gets a message
      - {name: values, endpoint: true, retention: {messages: 10}}
`
	for _, l := range languages {
		for _, store := range []string{"orders", "bills"} {
			definition += fmt.Sprintf("      - {name: %s-%s, endpoint: true, max_message_size: 64KiB}\n", l.name, store)
		}
		definition += fmt.Sprintf(`      - {name: %[1]s-seats, endpoint: true, max_message_size: 64KiB, maps: shared} # a publish fills its map
      - {name: %[1]s-jobs, endpoint: true, durables: [{name: once, type: shared, max_deliveries: 1, dead_letter: %[1]s-failed}]}
      - {name: %[1]s-failed, endpoint: true, durables: [{name: letters, type: shared}]}
`, l.name)
	}
	definition += "endpoints:\n"
	for _, l := range languages {
		definition += fmt.Sprintf("  - {name: %[1]s-news, store: %[1]s-bills, subjects: ['%[1]s.>'], templates: [ftl.shared.template]}\n", l.name)
	}
	f := startFleet(t, definition)
	c := f.Client()
	want, err := message.FromRecord([]byte(values))
	must(t, err)
	_, err = c.Tx().Publish("values", want).Commit(t.Context())
	must(t, err)

	rig := startSecured(t)
	rig["servers"] = []string{f.Nodes[0].URL(), f.Nodes[1].URL(), f.Nodes[2].URL()}
	rig["proxy"], rig["dead"] = startProxy(t, f.Nodes[2].URL()), "http://"+harness.FreeAddresses(t, 1)[0]
	rig["admin"] = "http://" + f.Nodes[0].Ops + "/api/v1"
	text, err := json.Marshal(rig)
	must(t, err)
	var running []*process
	for _, l := range languages {
		cmd := l.command("scenarios")
		cmd.Env = append(os.Environ(), "RIG="+string(text))
		running = append(running, start(t, cmd))
	}
	for _, l := range languages {
		runExample(t, l, f.Nodes[0].URL(), `(?s)\n(const )?rules =.*`, "one pizza")
		f.AwaitPending("default", "kitchen", 0)
	}
	for _, p := range running {
		p.signal(0) // only waits
	}

	stored := browse(t, c, "values")
	if len(stored) != 1+len(languages) {
		t.Fatalf("the store has %d messages with values", len(stored))
	}
	for _, m := range stored {
		if !m.Equal(want) {
			t.Errorf("a package has stored\n%s, want\n%s", m.AppendMembers(nil), want.AppendMembers(nil))
		}
	}
	return running
}

// runExample runs the examples of a package's README without the part that matches omit. Once they print a text, it ends them with Ctrl-C.
func runExample(t *testing.T, l language, url, omit, prints string) {
	text, err := os.ReadFile(filepath.Join(*installed, "example"+l.extension))
	must(t, err)
	before, after, found := strings.Cut(regexp.MustCompile(omit).ReplaceAllString(string(text), ""), "http://127.0.0.1:7403")
	if !found {
		t.Fatalf("the example lacks the address of perdure dev:\n%s", text)
	}
	must(t, os.WriteFile(filepath.Join(*installed, "redirected"+l.extension), []byte(before+url+after), 0o600))
	p := start(t, l.command("redirected"))
	p.await(prints, 1)
	p.signal(syscall.SIGINT)
}

// startSecured starts a server that wants certificates. Only the user shop may publish, with a password or a
// token. The certificate is that of another user. It returns what the scenarios need to log in.
func startSecured(t *testing.T) map[string]any {
	f := harness.New(t, 1)
	f.ServeHTTP()
	n := f.Nodes[0]
	authority, root, err := certs.NewAuthority("tests", time.Now(), 24*time.Hour)
	must(t, err)
	subject := certs.Subject{Name: "admin"}
	for _, address := range []string{n.Client, n.Ops, n.HTTP} {
		host, _, _ := net.SplitHostPort(address)
		subject.Hosts = append(subject.Hosts, host)
	}
	pair, err := authority.Issue(subject, time.Now(), time.Hour)
	must(t, err)
	ca, cert, key := write(t, "ca.crt", root.Cert), write(t, "admin.crt", pair.Cert), write(t, "admin.key", pair.Key)
	n.Flags = []string{"--tls-ca", ca, "--tls-cert", cert, "--tls-key", key}
	n.TLS, err = certs.Files{CA: ca}.Client()
	must(t, err)
	f.StartAll()

	const password = "a password: with ü"
	login := newIssuer(t)
	admin := admin.New(f.Client(client.WithTLSFiles(ca, cert, key)))
	_, err = admin.ApplyRealm(t.Context(), fmt.Appendf(nil, `
realm: secured
clusters: [{name: main, stores: [{name: default, endpoint: true}]}]
security:
  issuers: [{url: %q, audience: perdure, keys: %q}]
  users:
    - {name: admin, allow: [{may: [write-realm]}]}
    - {name: shop, allow: [{may: [publish], endpoints: [default]}]}
`, issuerURL, login.keys), "realm.yaml")
	must(t, err)
	_, err = admin.AddUser(t.Context(), "shop", password)
	must(t, err)
	return map[string]any{"secured": "https://" + n.HTTP, "ca": ca, "cert": cert, "key": key, "password": password, "token": login.token("shop", time.Hour)}
}

const issuerURL = "https://login.invalid"

// issuer signs tokens. Servers read its key from a file, and never ask its URL.
type issuer struct {
	keys    string
	private ed25519.PrivateKey
}

var encode = base64.RawURLEncoding.EncodeToString

func newIssuer(t *testing.T) issuer {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	return issuer{write(t, "keys.json", fmt.Appendf(nil, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"1","alg":"EdDSA","x":%q}]}`, encode(public))), private}
}

func (i issuer) token(user string, life time.Duration) string {
	token := encode([]byte(`{"alg":"EdDSA","kid":"1"}`)) + "." +
		encode(fmt.Appendf(nil, `{"iss":%q,"aud":"perdure","sub":%q,"exp":%d}`, issuerURL, user, time.Now().Add(life).Unix()))
	return token + "." + encode(ed25519.Sign(i.private, []byte(token)))
}

func browse(t *testing.T, c *client.Client, endpoint string) (list []*message.Message) {
	t.Helper()
	for stored, err := range c.Browse(t.Context(), endpoint) {
		must(t, err)
		m, err := stored.Message()
		must(t, err)
		list = append(list, &m)
	}
	return list
}
