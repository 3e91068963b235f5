package access

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

const secret = "correct horse"

var secretHash = passwords.Hash([]byte(secret))

// rig is an Authenticator with a clock and a realm that tests change.
type rig struct {
	*Authenticator
	mu    sync.Mutex
	now   time.Time
	state State
	log   strings.Builder
}

func newRig() *rig {
	r := &rig{now: time.Now(), state: State{
		Users:    map[string]string{"alice": secretHash},
		Security: &realm.Security{Users: []realm.User{{Name: "alice"}, {Name: "carol"}}},
	}}
	r.Authenticator = NewAuthenticator(Options{
		Logger: slog.New(slog.NewTextHandler(&r.log, nil)),
		Now: func() time.Time {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.now
		},
		State: func() State {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.state
		},
	})
	return r
}

func (r *rig) sleep(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = r.now.Add(d)
}

// from returns the context of a call.
func from(t *testing.T, address string, state *tls.ConnectionState, authorization ...string) context.Context {
	t.Helper()
	a, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	p := &peer.Peer{Addr: a}
	if state != nil {
		p.AuthInfo = credentials.TLSInfo{State: *state}
	}
	md := metadata.MD{}
	md.Append("authorization", authorization...)
	return metadata.NewIncomingContext(peer.NewContext(t.Context(), p), md)
}

func basicHeader(name, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

func reasonOfError(err error) perdurepb.Reason {
	if err == nil {
		return perdurepb.Reason_REASON_UNSPECIFIED
	}
	return fault.Of(err).Reason
}

const (
	fine     = perdurepb.Reason_REASON_UNSPECIFIED
	stranger = perdurepb.Reason_REASON_UNAUTHENTICATED
	paused   = perdurepb.Reason_REASON_THROTTLED
)

func TestIdentify(t *testing.T) {
	t.Parallel()
	r := newRig()
	certified := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Subject: pkix.Name{CommonName: "bob"}}}}
	const remote, local = "10.0.0.7:5000", "127.0.0.1:5000"
	for _, tc := range []struct {
		what     string
		ctx      context.Context
		want     perdurepb.Reason
		name     string
		method   Method
		contains string
	}{
		{"nothing", from(t, remote, &tls.ConnectionState{}), fine, "", Anonymous, ""},
		{"a certificate", from(t, remote, certified), fine, "bob", Certificate, ""},
		{"a password", from(t, remote, &tls.ConnectionState{}, basicHeader("alice", secret)), fine, "alice", Password, ""},
		{"both", from(t, remote, certified, basicHeader("alice", secret)), fine, "alice", Password, ""},
		{"a password on this machine", from(t, local, nil, basicHeader("alice", secret)), fine, "alice", Password, ""},
		{"a password that others can read", from(t, remote, nil, basicHeader("alice", secret)), stranger, "", Anonymous, "without TLS"},
		{"a wrong password", from(t, local, nil, basicHeader("alice", "wrong horse")), stranger, "alice", Anonymous, "the user or the password is wrong"},
		{"a user without password", from(t, local, nil, basicHeader("carol", secret)), stranger, "carol", Anonymous, "the user or the password is wrong"},
		{"an unknown user", from(t, local, nil, basicHeader(secret, "")), stranger, "", Anonymous, "the user or the password is wrong"},
		{"no user", from(t, local, nil, basicHeader("", "")), stranger, "", Anonymous, "the user or the password is wrong"},
		{"a long password", from(t, local, nil, basicHeader("alice", strings.Repeat("x", 5000))), stranger, "alice", Anonymous, "the user or the password is wrong"},
		{"no base64", from(t, local, nil, "Basic "+secret), stranger, "", Anonymous, "scheme Basic"},
		{"two headers", from(t, local, nil, basicHeader("alice", secret), basicHeader("alice", secret)), stranger, "", Anonymous, "2 headers"},
		{"another scheme", from(t, local, nil, secret), stranger, "", Anonymous, "neither"},
		{"no token", from(t, local, nil, "Bearer "+secret), stranger, "", Anonymous, "not a JWT"},
	} {
		who, err := r.Identify(tc.ctx)
		if reasonOfError(err) != tc.want || who.Name != tc.name || who.Method != tc.method || who.Address == "" {
			t.Errorf("%s: %+v, %v", tc.what, who, err)
		}
		if err != nil && (!strings.Contains(err.Error(), tc.contains) || strings.Contains(err.Error(), secret)) {
			t.Errorf("%s: %v", tc.what, err)
		}
	}
	if strings.Contains(r.log.String(), secret) {
		t.Errorf("the log has a password:\n%s", &r.log)
	}
	r.state.Security = nil
	if who, err := r.Identify(from(t, remote, certified, basicHeader("alice", "wrong"))); err != nil || who.Name != "bob" {
		t.Errorf("without a section security: %+v, %v", who, err)
	}
}

func TestPasswordChanges(t *testing.T) {
	t.Parallel()
	r := newRig()
	call := from(t, "127.0.0.1:1", nil, basicHeader("alice", secret))
	who, err := r.Identify(call)
	if err != nil || r.Still(who) != nil {
		t.Fatalf("%v, %v", err, r.Still(who))
	}
	r.state.Users = map[string]string{"alice": passwords.Hash([]byte("another horse"))}
	if _, err := r.Identify(call); reasonOfError(err) != stranger {
		t.Errorf("the old password: %v", err)
	}
	if err := r.Still(who); reasonOfError(err) != stranger {
		t.Errorf("a stream that began with the old password: %v", err)
	}
	r.state.Users = nil
	if err := r.Still(who); reasonOfError(err) != stranger {
		t.Errorf("a stream of a removed user: %v", err)
	}
}

func TestOldPasswordWorksForItsTime(t *testing.T) {
	t.Parallel()
	r := newRig()
	old, next := from(t, "127.0.0.1:1", nil, basicHeader("alice", secret)), from(t, "127.0.0.1:1", nil, basicHeader("alice", "another horse"))
	before, err := r.Identify(old)
	if err != nil {
		t.Fatal(err)
	}
	began := r.now
	r.state.Users = map[string]string{"alice": passwords.Hash([]byte("another horse"))}
	r.state.OldPasswords = map[string]catalog.OldPassword{"alice": {Hash: secretHash, Until: began.Add(time.Minute).UnixNano()}}
	withOld, errOld := r.Identify(old)
	withNext, errNext := r.Identify(next)
	if err := errors.Join(errOld, errNext, r.Still(before), r.Still(withOld), r.Still(withNext)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Identify(from(t, "127.0.0.1:1", nil, basicHeader("carol", secret))); reasonOfError(err) != stranger {
		t.Errorf("another user with the old password: %v", err)
	}
	r.sleep(time.Minute)
	_, err = r.Identify(old)
	for _, err := range []error{err, r.Still(before), r.Still(withOld)} {
		if reasonOfError(err) != stranger {
			t.Errorf("the old password after its time: %v", err)
		}
	}
	if _, err := r.Identify(next); errors.Join(err, r.Still(withNext)) != nil {
		t.Errorf("the new password: %v, %v", err, r.Still(withNext))
	}
	if !r.state.OldPasswordEnded(began, r.now) || r.state.OldPasswordEnded(r.now, r.now.Add(time.Second)) {
		t.Error("the end is not reported exactly once")
	}
}

// An attacker is throttled. Users with the right password are not, wherever they are.
func TestGuessing(t *testing.T) {
	t.Parallel()
	r := newRig()
	right := basicHeader("alice", secret)
	if _, err := r.Identify(from(t, "127.0.0.1:1", nil, right)); err != nil {
		t.Fatal(err)
	}
	var reasons []perdurepb.Reason
	for i := range freeOfName + 1 {
		_, err := r.Identify(from(t, "127.0.0.1:1", nil, basicHeader("alice", fmt.Sprint("guess", i))))
		reasons = append(reasons, reasonOfError(err))
	}
	for i, got := range reasons {
		if want := map[bool]perdurepb.Reason{true: stranger, false: paused}[i < freeOfName]; got != want {
			t.Errorf("attempt %d: %v, want %v", i+1, got, want)
		}
	}
	if _, err := r.Identify(from(t, "127.0.0.1:1", nil, right)); err != nil {
		t.Errorf("the user who has logged in before: %v", err)
	}
	if _, err := r.Identify(from(t, "127.0.0.1:2", nil, right)); reasonOfError(err) != paused {
		t.Errorf("a right guess on another connection, during the pause: %v", err)
	}
	if _, err := r.Identify(from(t, "10.0.0.1:1", &tls.ConnectionState{}, right)); err != nil {
		t.Errorf("the user at another address: %v", err)
	}
	r.sleep(shortestPause)
	if _, err := r.Identify(from(t, "127.0.0.1:1", nil, basicHeader("alice", "guess"))); reasonOfError(err) != stranger {
		t.Errorf("after the pause: %v", err)
	}
}

// A program that repeats one wrong password hears each time that it is wrong, and makes no one wait.
func TestRepeatedWrongPassword(t *testing.T) {
	t.Parallel()
	r := newRig()
	wrong := from(t, "127.0.0.1:1", nil, basicHeader("alice", "another horse"))
	for range 2 * freeOfSource {
		if _, err := r.Identify(wrong); reasonOfError(err) != stranger {
			t.Fatal(err)
		}
	}
	if _, err := r.Identify(from(t, "127.0.0.1:1", nil, basicHeader("alice", secret))); err != nil {
		t.Errorf("the right password: %v", err)
	}
	r.state.Users = map[string]string{"alice": passwords.Hash([]byte("another horse"))}
	if _, err := r.Identify(wrong); err != nil {
		t.Errorf("the password that was wrong before: %v", err)
	}
}

// Many attempts at once cost no more than the same attempts one after the other.
func TestManyAttemptsAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig()
	const many = 200
	reasons := make(chan perdurepb.Reason, many)
	var wg sync.WaitGroup
	for i := range many {
		wg.Go(func() {
			_, err := r.Identify(from(t, "127.0.0.1:1", nil, basicHeader("alice", fmt.Sprint("guess", i))))
			reasons <- reasonOfError(err)
		})
	}
	wg.Wait()
	count := map[perdurepb.Reason]int{}
	for range many {
		count[<-reasons]++
	}
	if count[stranger] != freeOfName || count[paused] != many-freeOfName {
		t.Errorf("%v", count)
	}
	if r.turns.waiting != 0 || len(r.turns.sources) != 0 || len(r.turns.slots) != 0 {
		t.Errorf("%+v", r.turns)
	}
}

func TestTurnEndsWithItsCall(t *testing.T) {
	t.Parallel()
	turns := newTurns()
	leave, err := turns.enter(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := turns.enter(ctx, "a"); err == nil {
		t.Error("a call that has ended gets a turn")
	}
	leave()
	if leave, err = turns.enter(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	leave()
}

func TestSourceOf(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"10.1.2.3:99": "10.1.2.3", "[::1]:99": "::1", "[::ffff:10.1.2.3]:99": "10.1.2.3", "[2001:db8:1:2:3:4:5:6]:99": "2001:db8:1:2::/64", "pipe": "pipe",
	} {
		if got, local := sourceOf(address); got != want || local != (want == "::1") {
			t.Errorf("%s: %s, %v", address, got, local)
		}
	}
}

// After the section security was removed, clients without a certificate lose what they have.
func TestSectionRemoved(t *testing.T) {
	t.Parallel()
	r := newRig()
	r.options.Members = true
	call := from(t, "10.0.0.1:1", &tls.ConnectionState{}, basicHeader("alice", secret))
	who, err := r.Identify(call)
	if err != nil {
		t.Fatal(err)
	}
	r.state.Security = nil
	if _, err := r.Identify(call); reasonOfError(err) != stranger {
		t.Errorf("a call: %v", err)
	}
	if err := r.Still(who); reasonOfError(err) != stranger {
		t.Errorf("a stream: %v", err)
	}
	if _, err := r.Identify(from(t, "10.0.0.1:1", nil)); err != nil {
		t.Errorf("a client without TLS, which the server accepts: %v", err)
	}
}
