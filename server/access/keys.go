package access

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

const (
	// keysFresh is how long keys from an address are used before they are asked for again.
	keysFresh = 15 * time.Minute
	// keysPause is the shortest time between two requests to an issuer that answers. Tokens can name
	// keys that do not exist.
	keysPause = 10 * time.Second
	// lookPause is the shortest time between two looks at a file. It is also the pause after the first
	// failure of an issuer; further ones double it, up to keysPause.
	lookPause = time.Second
	// keysPatience bounds an attempt to get the keys of an issuer.
	keysPatience = 5 * time.Second
	// maxKeys bounds the size of a JWKS, in bytes.
	maxKeys = 1 << 20
	// maxMissed bounds the unknown keys that a server remembers of one issuer, and the unusable ones.
	maxMissed = 100
)

// lacking means that the server does not have a key now, although the issuer may have it.
type lacking string

func (l lacking) Error() string { return string(l) }

const (
	// errUnread does not have the cause, because strangers get it.
	errUnread   lacking = "the server cannot read the issuer's keys, and its log says why"
	errNotAsked lacking = "the server does not know the key that signed it, and reads the issuer's keys again soon"
)

// errNoKeys means that an issuer has published a list without a usable key.
var errNoKeys = errors.New("there is no public key with which signatures can be checked")

// issuers have the keys of those who sign tokens.
type issuers struct {
	logger *slog.Logger
	now    func() time.Time
	client *http.Client

	mu   sync.Mutex
	sets map[realm.Issuer]*keySet
}

// keySet has the keys of an issuer.
type keySet struct {
	file    bool          // they are in a file
	reading chan struct{} // has room for the one that reads the keys

	mu sync.Mutex // of the fields below
	jwks
	read   time.Time // when they were read
	tried  time.Time
	source string // address of the keys, once it is known

	begun    int               // attempts to read the keys
	last     int               // the number of the last attempt that succeeded
	failures int               // attempts since then
	trouble  error             // of the last of these
	missed   *recent[sum, int] // keys that tokens have named in vain, each with begun of that moment
}

// jwks is what an issuer has published.
type jwks struct {
	stamp    sum // of the text. A file with other keys may have the old time and size.
	keys     []jose.JSONWebKey
	unusable map[string]error // by the id of the key
}

// FetchKeys reads the keys of the issuers that the server has not asked yet. So a mistake shows in the
// log at once, and the first token does not depend on the issuer.
func (a *Authenticator) FetchKeys(ctx context.Context) {
	security := a.options.State().Security
	if security == nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, issuer := range security.Issuers {
		s := a.issuers.set(issuer)
		if s.untried() {
			wg.Go(func() {
				select {
				case s.reading <- struct{}{}:
					defer func() { <-s.reading }()
					if s.untried() {
						a.issuers.refresh(ctx, issuer, s)
					}
				default: // a call reads them
				}
			})
		}
	}
}

// Unread describes each issuer whose keys the server could not read at its last attempt.
func (a *Authenticator) Unread() (problems []string) {
	security := a.options.State().Security
	if security == nil {
		return nil
	}
	for _, issuer := range security.Issuers {
		s := a.issuers.set(issuer)
		s.mu.Lock()
		if s.failures > 0 {
			problems = append(problems, fmt.Sprintf("%s: %.500s", issuer.URL, s.trouble))
		}
		s.mu.Unlock()
	}
	return problems
}

func (s *keySet) untried() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.begun == 0
}

// signature is that of a token.
type signature struct {
	id    string // of its key; may be empty
	token sum
	fits  func(jose.JSONWebKey) bool
}

// verify returns why no key of an issuer has made a signature, or nil. The error is a [lacking] if a later call may succeed.
func (i *issuers) verify(ctx context.Context, issuer realm.Issuer, sig signature) error {
	s := i.set(issuer)
	due, err := s.find(i.now(), sig)
	if !due {
		return err
	}
	if err == nil { // keys that are a little old are better than waiting
		select {
		case s.reading <- struct{}{}:
		default:
			return nil
		}
	} else {
		select {
		case s.reading <- struct{}{}:
		case <-ctx.Done():
			return errUnread
		}
	}
	defer func() { <-s.reading }()
	if due, err = s.find(i.now(), sig); due {
		// Another call may need the keys too, so they are fetched even if this one ends.
		i.refresh(context.WithoutCancel(ctx), issuer, s)
		_, err = s.find(i.now(), sig)
	}
	return err
}

// set returns the keys of an issuer. It forgets issuers that were changed.
func (i *issuers) set(issuer realm.Issuer) *keySet {
	i.mu.Lock()
	defer i.mu.Unlock()
	if s := i.sets[issuer]; s != nil {
		return s
	}
	if i.sets == nil || len(i.sets) >= 2*realm.MaxIssuers {
		i.sets = map[realm.Issuer]*keySet{}
	}
	s := &keySet{
		file: issuer.Keys != "" && !strings.Contains(issuer.Keys, "://"), reading: make(chan struct{}, 1), missed: newRecent[sum, int](maxMissed),
	}
	i.sets[issuer] = s
	return s
}

// find returns whether it is time to read the keys again, and why none of them has made a signature.
func (s *keySet) find(now time.Time, sig signature) (due bool, err error) {
	s.mu.Lock()
	keys := s.keys
	s.mu.Unlock()
	named := slices.DeleteFunc(slices.Clone(keys), func(k jose.JSONWebKey) bool { return sig.id != "" && k.KeyID != sig.id })
	found := slices.ContainsFunc(named, sig.fits)

	s.mu.Lock()
	defer s.mu.Unlock()
	pause := keysPause
	if s.file {
		pause = lookPause
	} else if s.failures > 0 {
		pause = min(lookPause<<min(s.failures-1, 8), keysPause)
	}
	due = now.Sub(s.tried) >= pause && (s.file || !found || now.Sub(s.read) >= keysFresh)
	switch {
	case found:
		return due, nil
	case len(named) > 0: // an issuer may replace a key, and keep its id
		return due, s.miss(sig.id, sig.token, "its signature is not of a key of the issuer")
	}
	return due, s.miss(sig.id, sha256.Sum256([]byte(sig.id)), "the issuer does not have the key that signed it")
}

// miss returns why there is no key for a token. The issuer may have just begun to use that key. So the answer is final
// only if the server has read the keys after the first token with that mark. The caller holds the lock.
func (s *keySet) miss(id string, mark sum, final string) error {
	if s.missed.get(mark) == nil {
		*s.missed.put(mark) = s.begun
	}
	switch {
	case s.failures > 0:
		return errUnread
	case s.unusable[id] != nil:
		return fmt.Errorf("the server cannot use the key that signed it: %w", s.unusable[id])
	case s.last <= *s.missed.get(mark):
		return errNotAsked
	}
	return errors.New(final)
}

// refresh reads the keys. If that fails, the previous ones stay, unless the issuer has withdrawn them. The caller has the place in s.reading.
func (i *issuers) refresh(ctx context.Context, issuer realm.Issuer, s *keySet) {
	s.mu.Lock()
	s.begun++
	next, source := s.jwks, s.source
	s.mu.Unlock()
	var text []byte
	var err error
	if s.file {
		text, err = readFile(issuer.Keys)
	} else {
		text, source, err = i.fetch(ctx, issuer, source)
	}
	if stamp := sum(sha256.Sum256(text)); err == nil && stamp != next.stamp {
		next, err = decodeKeys(text)
		next.stamp = stamp
		for id, why := range next.unusable {
			i.logger.Warn("a key of an issuer cannot be used; tokens that it has signed are refused", "issuer", issuer.URL, "key", fmt.Sprintf("%.100s", id), "err", why)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tried = i.now()
	if errors.Is(err, errNoKeys) {
		s.jwks = jwks{}
	}
	if err != nil {
		s.source = "" // the keys may have moved
		s.failures, s.trouble = s.failures+1, err
		if ctx.Err() == nil {
			i.logger.Error("the keys of an issuer cannot be read; earlier ones stay in use", "issuer", issuer.URL, "keys", len(s.keys), "err", err)
		}
		return
	}
	s.jwks, s.source, s.read, s.last, s.failures = next, source, s.tried, s.begun, 0
}

// decodeKeys returns the keys for signatures in a JWKS. One that cannot be used does not hide the others.
func decodeKeys(text []byte) (jwks, error) {
	text, err := usertext.Decode(text)
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err != nil || json.Unmarshal(text, &set) != nil || set.Keys == nil {
		return jwks{}, errors.New("they are not a JWKS: a JSON object with a list of keys")
	}
	out := jwks{unusable: map[string]error{}}
	for _, one := range set.Keys {
		var about struct{ Kid, Use string }
		if json.Unmarshal(one, &about) == nil && about.Use == "enc" {
			continue
		}
		if k, err := decodeKey(one); err == nil {
			out.keys = append(out.keys, k)
		} else if len(out.unusable) < maxMissed {
			out.unusable[about.Kid] = err
		}
	}
	if len(out.keys) == 0 {
		return out, errNoKeys
	}
	return out, nil
}

func decodeKey(text []byte) (k jose.JSONWebKey, err error) {
	switch err := k.UnmarshalJSON(text); {
	case err != nil:
		return k, fmt.Errorf("%.200s", err)
	case !k.IsPublic():
		return k, errors.New("it is a secret key, and the issuer must publish only public ones")
	case !k.Valid():
		return k, errors.New("a part of it is missing")
	}
	return k, nil
}

// fetch gets the text of the keys from the issuer, and their address. source is where they were last,
// or empty.
func (i *issuers) fetch(ctx context.Context, issuer realm.Issuer, source string) ([]byte, string, error) {
	ctx, cancel := context.WithTimeout(ctx, keysPatience)
	defer cancel()
	if issuer.Keys != "" {
		source = issuer.Keys
	}
	if source == "" {
		at := strings.TrimSuffix(issuer.URL, "/") + "/.well-known/openid-configuration"
		var found struct {
			Issuer string `json:"issuer"`
			Keys   string `json:"jwks_uri"`
		}
		text, err := i.get(ctx, at)
		if err == nil {
			err = json.Unmarshal(text, &found)
		}
		switch {
		case err != nil:
			return nil, "", fmt.Errorf("ask the issuer for its keys: %w", err)
		case found.Issuer != issuer.URL:
			return nil, "", fmt.Errorf("%s is about the issuer %q; write the same text into the realm definition", at, found.Issuer)
		case found.Keys == "":
			return nil, "", fmt.Errorf("%s does not say where the keys are; add keys to the issuer in the realm definition", at)
		}
		source = found.Keys
	}
	text, err := i.get(ctx, source)
	return text, source, err
}

func (i *issuers) get(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.New("the address of the keys is not valid") // the error could quote a password in it
	}
	if err := trusted(request.URL); err != nil {
		return nil, err
	}
	answer, err := i.client.Do(request)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("%w; give the server that CA with --issuer-ca", err)
	} else if err != nil {
		return nil, err
	}
	defer answer.Body.Close() // it was only read
	switch at := request.URL.Redacted(); answer.StatusCode {
	case http.StatusOK:
		return readAll(at, answer.Body)
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, fmt.Errorf("%s answers %s; give the server a token for that address with --issuer-tokens", at, answer.Status)
	default:
		return nil, fmt.Errorf("%s answers %s", at, answer.Status)
	}
}
