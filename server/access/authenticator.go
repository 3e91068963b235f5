package access

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// remembered bounds the credentials that an Authenticator remembers. An entry takes some 500 bytes.
const remembered = 10_000

// State is what the realm says about its users at one moment.
type State struct {
	Users    map[string]string // that have a password: name to hash
	Security *realm.Security   // nil: everyone may do everything

	OldPasswords map[string]catalog.OldPassword // by user
}

// oldHash returns that of a user's previous password while it is valid, or "".
func (s State) oldHash(name string, now time.Time) string {
	if old := s.OldPasswords[name]; now.UnixNano() < old.Until {
		return old.Hash
	}
	return ""
}

// OldPasswordEnded reports whether the previous password of some user has ended after one time, and by another.
func (s State) OldPasswordEnded(after, by time.Time) bool {
	for _, old := range s.OldPasswords {
		if after.UnixNano() < old.Until && old.Until <= by.UnixNano() {
			return true
		}
	}
	return false
}

// Options configure an Authenticator.
type Options struct {
	Logger *slog.Logger
	Now    func() time.Time
	State  func() State
	// Members means that clients with TLS need a certificate as long as the realm has no section
	// security.
	Members bool
	// Open means that other machines need no login as long as the realm has no section security, because the operator has said so.
	Open    bool
	Issuers IssuerFiles

	PlainLogins PlainLogins
}

// Authenticator finds out who sent a call. Its methods may be called concurrently.
type Authenticator struct {
	options Options
	key     []byte // of sums
	turns   *turns
	issuers issuers

	mu       sync.Mutex // of the fields below
	throttle *throttle
	proven   *recent[sum, proof]
	shown    *recent[sum, shown]     // by connection and user
	checks   map[pair]*check         // the newest one that has not ended
	wrong    *recent[sum, struct{}]  // passwords that were refused, each with its source
	renewed  *recent[sum, time.Time] // when the latest token or certificate of a login expires
}

// sum is a keyed sum of a secret.
type sum [sha256.Size]byte

// proof is the result of a successful check. It stands for the credentials until the given time.
type proof struct {
	who   Principal
	until time.Time
}

// NewAuthenticator returns an Authenticator.
func NewAuthenticator(o Options) *Authenticator {
	key := make([]byte, sha256.Size)
	_, _ = rand.Read(key) // it never fails
	return &Authenticator{
		options: o, key: key, turns: newTurns(), issuers: issuers{logger: o.Logger, now: o.Now, client: o.Issuers.client()},
		throttle: newThrottle(), proven: newRecent[sum, proof](remembered), shown: newRecent[sum, shown](remembered), checks: map[pair]*check{},
		wrong: newRecent[sum, struct{}](remembered), renewed: newRecent[sum, time.Time](remembered),
	}
}

// Identify returns who sent a call. The client may be anonymous. The error is a *fault.Fault: the
// credentials are wrong, there were too many attempts, or the server lacks the key of a token. Then the
// principal has the address, and the name if there is such a user.
//
// Credentials of the call come before the certificate of its connection. Without a section security
// in the realm definition, Identify does not look at them.
func (a *Authenticator) Identify(ctx context.Context) (Principal, error) {
	c, state := connectionOf(ctx, a.options.PlainLogins), a.options.State()
	if c.Method == Certificate {
		a.renew(ctx, &c.Principal)
	}
	if state.Security == nil {
		if f := a.bare(c.Principal); f != nil {
			return c.Principal, f
		}
		return c.Principal, nil
	}
	given := metadata.ValueFromIncomingContext(ctx, "authorization")
	if len(given) == 0 {
		if c.nameless {
			return c.Principal, refused("the certificate of the client has no common name, which names the user; issue one with a common name, or log in")
		}
		return c.Principal, nil
	}
	stranger := Principal{Address: c.Address}
	kind, secret, _ := strings.Cut(given[0], " ")
	var who Principal
	var f *fault.Fault
	switch {
	case len(given) > 1:
		f = refused("the call has %d headers authorization; send one", len(given))
	case !c.private && !(c.listed && strings.EqualFold(kind, "basic")):
		f = refused("the client sent credentials over a connection without TLS, on which others can read them: connect with TLS, and replace the credentials")
	case strings.EqualFold(kind, "basic"):
		name, password, ok := basic(secret)
		if !ok {
			f = refused("the header authorization does not have a user and password as HTTP's scheme Basic does")
			break
		}
		if known(state, name) { // an unknown name may be a password that was typed too early
			stranger.Name = name
		}
		who, f = a.checkPassword(ctx, c, state, name, password)
	case strings.EqualFold(kind, "bearer"):
		who, f = a.checkToken(ctx, c, state.Security, strings.TrimSpace(secret))
		if f == nil {
			a.renew(ctx, &who)
		}
	default:
		f = refused("the header authorization has neither the scheme Basic nor Bearer")
	}
	if f != nil {
		a.options.Logger.Warn("a client could not log in", "address", c.Address, "user", stranger.Name, "err", f.Text)
		return stranger, f
	}
	return who, nil
}

// Still returns an error if someone who was identified earlier must identify again: the password was
// changed, or the token or certificate has expired.
func (a *Authenticator) Still(p Principal) error {
	state := a.options.State()
	if state.Security == nil {
		if f := a.bare(p); f != nil {
			return f
		}
		return nil
	}
	switch {
	case !p.Expires.IsZero() && a.options.Now().After(a.Expiry(p).Add(leeway)):
		return refused("the %s of user %q has expired", p.Method, p.Name)
	case p.Method == Password && !a.hasPassword(state, p):
		return refused("the password of user %q was changed or removed", p.Name)
	case p.Method == Token && !slices.Contains(state.Security.Issuers, p.issuer):
		return refused("the realm definition has changed: tokens of %s are accepted no longer, or under other conditions", p.issuer.URL)
	}
	return nil
}

// hasPassword reports whether the password with which a client has logged in is still valid.
func (a *Authenticator) hasPassword(state State, p Principal) bool {
	return a.sum("hash", state.Users[p.Name]) == p.proof || a.sum("hash", state.oldHash(p.Name, a.options.Now())) == p.proof
}

// bare refuses a client without a certificate in a realm without the section security, if it must have one. TLS alone is no login.
func (a *Authenticator) bare(p Principal) *fault.Fault {
	if a.options.Members && p.bare {
		return refused("the realm has no section security any more, so clients need a certificate again; connect with one")
	}
	if p.bare && p.remote && !a.options.Open {
		return refused("the realm has no users, so this server serves only its own machine; " +
			"add the section security to the definition, or start the server with --tls-ca or --setup-open")
	}
	return nil
}

func known(s State, name string) bool {
	return s.Users[name] != "" || slices.ContainsFunc(s.Security.Users, func(u realm.User) bool { return u.Name == name })
}

func refused(format string, args ...any) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_UNAUTHENTICATED, format, args...)
}

// basic decodes a user and password.
func basic(text string) (name, password string, ok bool) {
	plain, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil {
		return "", "", false
	}
	return strings.Cut(string(plain), ":")
}

// sum returns the keyed sum of some texts.
func (a *Authenticator) sum(texts ...string) (s sum) {
	h := hmac.New(sha256.New, a.key)
	for _, t := range texts {
		h.Write(binary.AppendUvarint(nil, uint64(len(t))))
		h.Write([]byte(t))
	}
	h.Sum(s[:0])
	return s
}

// recall returns who has shown these credentials lately.
func (a *Authenticator) recall(credentials sum, c connection) (Principal, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.proven.get(credentials)
	if p == nil {
		return Principal{}, false
	}
	if !a.options.Now().Before(p.until) {
		a.proven.Remove(credentials)
		return Principal{}, false
	}
	who := p.who
	who.Address, who.bare, who.remote = c.Address, c.bare, c.remote
	return who, true
}

// remember keeps the result of a successful check.
func (a *Authenticator) remember(credentials sum, who Principal, until time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	*a.proven.put(credentials) = proof{who, until}
}
