package chaos

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/certs"
)

const (
	issuer = "https://issuer.invalid" // only a name: the servers read its keys from a file
	// leeway is how long servers accept a token after its expiry. The tokens of this test have expired
	// that much earlier, so that they end within a short run.
	leeway = time.Minute
	// tokenLife is how long the token of an actor works.
	tokenLife = 20 * time.Second
)

// security has the certificates and tokens of a run. If it is nil, the run has none.
type security struct {
	t         *testing.T
	dir       string
	authority *certs.Authority
	config    *tls.Config
	key       ed25519.PrivateKey
}

var encode = base64.RawURLEncoding.EncodeToString

func newSecurity(t *testing.T, dir string) *security {
	s := &security{t: t, dir: dir}
	authority, pair, err := certs.NewAuthority("chaos", time.Now(), 365*24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if s.config, err = (certs.Files{CA: s.write("ca.crt", pair.Cert)}).Client(); err != nil {
		t.Fatal(err)
	}
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	s.authority, s.key = authority, key
	s.write("keys.json", fmt.Appendf(nil, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"1","alg":"EdDSA","x":%q}]}`, encode(public)))
	s.write("token", []byte(s.token(24*time.Hour)))
	return s
}

func (s *security) write(name string, content []byte) (path string) {
	path = filepath.Join(s.dir, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *security) token(life time.Duration) string { return s.tokenOf("app", life) }

func (s *security) tokenOf(user string, life time.Duration) string {
	claims := fmt.Appendf(nil, `{"iss":%q,"aud":"perdure","sub":%q,"exp":%d}`, issuer, user, time.Now().Add(life-leeway).Unix())
	text := encode([]byte(`{"alg":"EdDSA","kid":"1"}`)) + "." + encode(claims)
	return text + "." + encode(ed25519.Sign(s.key, []byte(text)))
}

// equip gives a server a certificate for clients, operators, the data API and the AMQP door.
func (s *security) equip(n *harness.Node) {
	if s == nil {
		return
	}
	clients, _, _ := net.SplitHostPort(n.Client)
	operators, _, _ := net.SplitHostPort(n.Ops)
	data, _, _ := net.SplitHostPort(n.HTTP)
	door, _, _ := net.SplitHostPort(n.AMQP)
	management, _, _ := net.SplitHostPort(n.AMQPAPI)
	pair, err := s.authority.Issue(certs.Subject{Name: n.Name, Hosts: []string{clients, operators, data, door, management}}, time.Now(), 100*24*time.Hour)
	if err != nil {
		s.t.Fatal(err)
	}
	n.Flags = []string{"--tls-cert", s.write(n.Client+".crt", pair.Cert), "--tls-key", s.write(n.Client+".key", pair.Key)}
	n.TLS = s.config
}

// tokens returns a source of tokens that work for life. It makes a new one after a quarter of that.
func (s *security) tokens(life time.Duration) func() string {
	var mu sync.Mutex
	var token string
	var made time.Time
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(made) > life/4 {
			token, made = s.token(life), time.Now()
		}
		return token
	}
}

// options returns those of a client whose tokens work for life.
func (s *security) options(life time.Duration) []client.Option {
	if s == nil {
		return nil
	}
	next := s.tokens(life)
	return []client.Option{client.WithTLS(s.config), client.WithCredentials(client.TokenSource(func(context.Context) (string, error) { return next(), nil }))}
}

// environ returns the variables with which a command logs in.
func (s *security) environ() []string {
	if s == nil {
		return nil
	}
	return []string{"PERDURE_CLIENT_TLS_CA=" + filepath.Join(s.dir, "ca.crt"), "PERDURE_CLIENT_TOKEN_FILE=" + filepath.Join(s.dir, "token")}
}

// section returns the part of the definition that lets the holders of tokens do everything.
func (s *security) section() string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf(`security:
  users:
    - name: app
      allow:
        - {may: [write-realm]}
        - {may: [administer, coordinate], clusters: ['*']}
        - {may: [publish, subscribe, browse, create-durables], endpoints: ['*']}
  issuers: [{url: %q, audience: perdure, keys: %q}]
`, issuer, filepath.Join(s.dir, "keys.json"))
}
