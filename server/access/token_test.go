package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
)

// signer makes tokens.
type signer struct {
	id  string
	key *ecdsa.PrivateKey
}

func newSigner(t *testing.T, id string) signer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return signer{id, key}
}

func (s signer) token(t *testing.T, claims map[string]any) string {
	t.Helper()
	made, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: s.key}, (&jose.SignerOptions{}).WithHeader("kid", s.id))
	if err != nil {
		t.Fatal(err)
	}
	text, err := jwt.Signed(made).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// set returns a JWKS. It begins with a key of a kind that does not exist.
func set(t *testing.T, signers ...signer) []byte {
	t.Helper()
	keys := []any{map[string]string{"kty": "later", "kid": "x"}}
	for _, s := range signers {
		keys = append(keys, jose.JSONWebKey{Key: s.key.Public(), KeyID: s.id, Algorithm: "ES256", Use: "sig"})
	}
	text, err := json.Marshal(map[string]any{"keys": keys})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

const issuerURL, audience = "https://login.example", "perdure"

// tokenRig has an issuer whose keys are in a file.
func tokenRig(t *testing.T, signers ...signer) (*rig, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(file, set(t, signers...), 0o600); err != nil {
		t.Fatal(err)
	}
	r := newRig()
	r.state.Security = &realm.Security{Issuers: []realm.Issuer{{URL: issuerURL, Audience: audience, Keys: file, RolesClaim: "realm_access.roles"}}}
	return r, file
}

func TestTokens(t *testing.T) {
	t.Parallel()
	ours, theirs := newSigner(t, "one"), newSigner(t, "one")
	r, _ := tokenRig(t, ours)
	in := func(d time.Duration) int64 { return r.now.Add(d).Unix() }
	with := func(changes map[string]any) map[string]any {
		claims := map[string]any{
			"iss": issuerURL, "aud": []string{"x", audience}, "sub": "alice", "exp": in(time.Hour), "nbf": in(0), "iat": in(0),
			"realm_access": map[string]any{"roles": []string{"trading", "desk"}},
		}
		for k, v := range changes {
			if claims[k] = v; v == nil {
				delete(claims, k)
			}
		}
		return claims
	}
	part := func(v any) string {
		text, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return base64.RawURLEncoding.EncodeToString(text)
	}
	public, err := ours.key.PublicKey.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	shared, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: public}, (&jose.SignerOptions{}).WithHeader("kid", "one"))
	if err != nil {
		t.Fatal(err)
	}
	symmetric, err := jwt.Signed(shared).Claims(with(nil)).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ what, token, problem string }{
		{"a good one", ours.token(t, with(nil)), ""},
		{"one audience", ours.token(t, with(map[string]any{"aud": audience})), ""},
		{"clocks that differ", ours.token(t, with(map[string]any{"nbf": in(30 * time.Second), "exp": in(-30 * time.Second)})), ""},
		{"for others", ours.token(t, with(map[string]any{"aud": "mail"})), "other services"},
		{"for no one", ours.token(t, with(map[string]any{"aud": nil})), "other services"},
		{"expired", ours.token(t, with(map[string]any{"exp": in(-2 * time.Minute)})), "expired"},
		{"without end", ours.token(t, with(map[string]any{"exp": nil})), "no claim exp"},
		{"not valid yet", ours.token(t, with(map[string]any{"nbf": in(2 * time.Minute)})), "not valid yet"},
		{"of another issuer", ours.token(t, with(map[string]any{"iss": "https://login.example/"})), "not among the issuers"},
		{"signed by others", theirs.token(t, with(nil)), "signature"},
		{"without user", ours.token(t, with(map[string]any{"sub": nil})), "does not name a user"},
		{"for too long a name", ours.token(t, with(map[string]any{"sub": strings.Repeat("_", 257)})), "does not name a user"},
		{"unsigned", part(map[string]string{"alg": "none"}) + "." + part(with(nil)) + ".", "not a JWT"},
		{"signed with the public key", symmetric, "not a JWT"},
		{"cut off", strings.TrimRight(ours.token(t, with(nil)), "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"), "not a"},
	} {
		who, err := r.Identify(from(t, "127.0.0.1:1", nil, "bearer "+tc.token))
		if reasonOfError(err) == perdurepb.Reason_REASON_ISSUER_UNAVAILABLE { // the issuer may have replaced its key
			r.sleep(lookPause)
			who, err = r.Identify(from(t, "127.0.0.1:1", nil, "bearer "+tc.token))
		}
		if tc.problem == "" {
			if err != nil || who.Name != "alice" || who.Method != Token || !slices.Equal(who.Roles, []string{"trading", "desk"}) {
				t.Errorf("%s: %+v, %v", tc.what, who, err)
			}
			continue
		}
		if reasonOfError(err) != stranger || !strings.Contains(err.Error(), tc.problem) || strings.Contains(err.Error(), tc.token) {
			t.Errorf("%s: %v, want %q", tc.what, err, tc.problem)
		}
	}

	token := ours.token(t, with(map[string]any{"exp": in(10 * time.Minute)}))
	call := from(t, "127.0.0.1:1", nil, "Bearer "+token)
	who, err := r.Identify(call)
	if err != nil || r.Still(who) != nil {
		t.Fatalf("%v, %v", err, r.Still(who))
	}
	r.sleep(10*time.Minute + leeway + time.Second)
	if _, err := r.Identify(call); reasonOfError(err) != stranger {
		t.Errorf("a token that expired meanwhile: %v", err)
	}
	if err := r.Still(who); reasonOfError(err) != stranger {
		t.Errorf("a stream whose token expired: %v", err)
	}
	fresh, err := r.Identify(from(t, "127.0.0.1:1", nil, "Bearer "+ours.token(t, with(map[string]any{"exp": in(2 * time.Hour)}))))
	if err != nil {
		t.Fatal(err)
	}
	r.state.Security = &realm.Security{}
	if err := r.Still(fresh); reasonOfError(err) != stranger {
		t.Errorf("a stream whose issuer was removed: %v", err)
	}
}

func TestRoles(t *testing.T) {
	t.Parallel()
	claims := map[string]any{
		"scope": "a b", "group": "night desk", "https://example.com/roles": []any{"c", 7, "d"}, "x": map[string]any{"y.z": "e"},
	}
	for name, want := range map[string][]string{
		"scope": {"a", "b"}, "group": {"night desk"}, "https://example.com/roles": {"c", "d"}, "x.y.z": {"e"}, "x": nil, "x.q": nil, "none": nil, "": nil,
	} {
		if got := roles(claims, name); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}

// A new file with keys is used at once. A broken one does not replace the keys.
func TestKeysInFile(t *testing.T) {
	t.Parallel()
	one, two := newSigner(t, "one"), newSigner(t, "two")
	r, file := tokenRig(t, one)
	use := func(s signer) error {
		_, err := r.Identify(from(t, "127.0.0.1:1", nil, "Bearer "+s.token(t, map[string]any{
			"iss": issuerURL, "aud": audience, "sub": "alice", "exp": r.now.Add(time.Hour).Unix(), "jti": fmt.Sprint(r.now),
		})))
		return err
	}
	if use(one) != nil || use(two) == nil {
		t.Errorf("the first keys: %v, %v", use(one), use(two))
	}
	write := func(text []byte) {
		t.Helper()
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		r.sleep(lookPause)
	}
	write(append([]byte("\xef\xbb\xbf"), set(t, two)...)) // as some editors save it
	if use(one) == nil || use(two) != nil {
		t.Errorf("the second keys: %v, %v", use(one), use(two))
	}
	write([]byte("{"))
	if err := use(two); err != nil {
		t.Errorf("a broken file: %v", err)
	}
}

// provider is an OpenID Connect provider that counts requests.
type provider struct {
	*httptest.Server
	requests atomic.Int32
	keys     atomic.Pointer[[]byte]
}

func newProvider(t *testing.T) *provider {
	p := &provider{}
	p.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.requests.Add(1)
		switch keys := p.keys.Load(); {
		case r.URL.Path == "/realms/a/.well-known/openid-configuration":
			fmt.Fprintf(w, `{"issuer": "%s/realms/a", "jwks_uri": "%[1]s/keys"}`, p.URL)
		case r.URL.Path == "/keys" && keys != nil:
			_, _ = w.Write(*keys)
		default:
			http.Error(w, "gone", http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(p.Close)
	return p
}

func TestKeysOfProvider(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	one, two := newSigner(t, "one"), newSigner(t, "two")
	r := newRig()
	r.issuers.client.Transport = p.Client().Transport
	issuer := p.URL + "/realms/a"
	r.state.Security = &realm.Security{Issuers: []realm.Issuer{{URL: issuer, Audience: audience, UserClaim: "email"}}}
	n := 0
	use := func(s signer) error {
		n++
		_, err := r.Identify(from(t, "127.0.0.1:1", nil, "Bearer "+s.token(t, map[string]any{
			"iss": issuer, "aud": audience, "email": "alice@example.com", "exp": r.now.Add(time.Hour).Unix(), "jti": fmt.Sprint(n),
		})))
		return err
	}
	step := func(what string, s signer, ok bool, requests int32) {
		t.Helper()
		before := p.requests.Load()
		if err := use(s); (err == nil) != ok {
			t.Errorf("%s: %v", what, err)
		}
		if got := p.requests.Load() - before; got != requests {
			t.Errorf("%s: %d requests, want %d", what, got, requests)
		}
	}
	step("while the provider fails", one, false, 2)
	step("soon after that", one, false, 0)
	keys := set(t, one)
	p.keys.Store(&keys)
	r.sleep(keysPause)
	step("when it works", one, true, 2)
	step("again", one, true, 0)
	step("with an unknown key", two, false, 0)
	r.sleep(keysPause)
	step("with an unknown key, later", two, false, 1)
	keys = set(t, two)
	p.keys.Store(&keys)
	r.sleep(keysPause)
	step("with the new key", two, true, 1)
	replaced := newSigner(t, "two")
	keys = set(t, replaced)
	step("with a replaced key that has the old id", replaced, false, 0)
	r.sleep(keysPause)
	step("with that key, later", replaced, true, 1)
	step("with the key before it", two, false, 0)
	p.keys.Store(nil)
	r.sleep(keysFresh)
	step("when the provider is down again", replaced, true, 1)
	p.keys.Store(new([]byte(`{"keys": []}`)))
	r.sleep(keysFresh)
	step("when it has withdrawn all keys", replaced, false, 2)
}

// offline keeps a test from reaching other machines, whatever the code does.
type offline struct{ t *testing.T }

func (o offline) RoundTrip(r *http.Request) (*http.Response, error) {
	o.t.Errorf("a request to %s", r.URL)
	return nil, errors.New("offline")
}

func TestKeysFromUnsafePlaces(t *testing.T) {
	t.Parallel()
	r := newRig()
	r.issuers.client.Transport = offline{t}
	for _, address := range []string{"http://login.example/keys", "ftp://login.example/keys"} {
		i := realm.Issuer{URL: issuerURL, Audience: audience, Keys: address}
		if err := r.issuers.verify(t.Context(), i, signature{}); err == nil || !strings.Contains(r.log.String(), address+" does not begin with https://") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
