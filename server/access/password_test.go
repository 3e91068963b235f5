package access

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/internal/base/proxies"
)

// later logs in on another goroutine, and returns when that has ended or waits.
func (r *rig) later(call context.Context) <-chan perdurepb.Reason {
	reason := make(chan perdurepb.Reason, 1)
	go func() {
		_, err := r.Identify(call)
		reason <- reasonOfError(err)
	}()
	synctest.Wait()
	return reason
}

// holdTurn makes the attempts of this machine wait until the test calls leave.
func (r *rig) holdTurn(t *testing.T) (leave func()) {
	leave, err := r.turns.enter(t.Context(), "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return leave
}

func (r *rig) want(t *testing.T, what string, call context.Context, want perdurepb.Reason) {
	t.Helper()
	if _, err := r.Identify(call); reasonOfError(err) != want {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

// pauseSource makes the throttle refuse the new logins of a source, for a second at least.
func (r *rig) pauseSource(source string) {
	for range freeOfSource {
		r.throttle.fail("nobody", source, r.now)
	}
}

func TestEqualAttemptsShareOneCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		leave, right := r.holdTurn(t), basicHeader("alice", secret)
		impatient, cancel := context.WithCancel(from(t, "127.0.0.1:1", nil, right))
		first := r.later(impatient)
		var workers []<-chan perdurepb.Reason
		for i := range waitingOfSource + 100 {
			workers = append(workers, r.later(from(t, fmt.Sprint("127.0.0.1:", 2+i), nil, right)))
		}
		cancel()
		if got := <-first; got != paused {
			t.Errorf("the attempt that has left: %v", got)
		}
		if synctest.Wait(); r.turns.waiting != 2 {
			t.Errorf("%d checks wait, want one", r.turns.waiting-1)
		}
		leave()
		for i, worker := range workers {
			if got := <-worker; got != fine {
				t.Fatalf("worker %d: %v", i, got)
			}
		}
		if synctest.Wait(); len(r.checks) != 0 {
			t.Errorf("%d checks are left", len(r.checks))
		}
	})
}

// A guesser at the address of a user learns nothing from the user's check.
func TestRightGuessOvertakesNoWrongOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig()
		leave, right := r.holdTurn(t), basicHeader("alice", secret)
		user := r.later(from(t, "127.0.0.1:1", nil, right))
		for i := range freeOfName {
			r.later(from(t, "127.0.0.1:2", nil, basicHeader("alice", fmt.Sprint("guess", i))))
		}
		guess := r.later(from(t, "127.0.0.1:2", nil, right))
		leave()
		if user, guess := <-user, <-guess; user != fine || guess != paused {
			t.Errorf("the user: %v; the guess: %v", user, guess)
		}
	})
}

func TestProofOfAConnectionIsRenewed(t *testing.T) {
	t.Parallel()
	r := newRig()
	busy, idle := from(t, "127.0.0.1:1", nil, basicHeader("alice", secret)), from(t, "127.0.0.1:2", nil, basicHeader("alice", secret))
	r.want(t, "the first call", busy, fine)
	r.want(t, "the first call", idle, fine)
	for range 5 {
		r.sleep(passwordValid - time.Second)
		r.pauseSource("127.0.0.1")
		r.want(t, "a connection that is in use", busy, fine)
	}
	r.want(t, "an idle connection", idle, paused)

	for i := range otherPasswords {
		r.want(t, "a guess", from(t, "127.0.0.1:1", nil, basicHeader("alice", fmt.Sprint("guess", i))), paused)
	}
	r.want(t, "a right guess after many wrong ones", busy, paused)
}

func TestUserLogsInWhileManySourcesGuess(t *testing.T) {
	t.Parallel()
	r := newRig()
	call := func(address string) context.Context {
		return from(t, address, &tls.ConnectionState{}, basicHeader("alice", secret))
	}
	for i := range freeSources {
		r.throttle.fail("alice", fmt.Sprint("attacker", i), r.now)
	}
	r.want(t, "the attempt that has the turn", call("10.0.0.1:1"), fine)
	r.want(t, "the next address", call("10.0.0.2:1"), paused)
	r.sleep(shortestPause)
	r.want(t, "the next address, in its turn", call("10.0.0.2:1"), fine)
	r.want(t, "its next connection", call("10.0.0.2:2"), fine)
}

func TestCallersOfOneProxy(t *testing.T) {
	t.Parallel()
	r, trusted := newRig(), proxies.Trusted{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("10.0.0.1/32")}
	call := func(proxy, caller string) context.Context {
		return trusted.Mark(from(t, proxy, nil, basicHeader("alice", secret)), proxy, nil, []string{caller})
	}
	r.pauseSource("192.0.2.66")
	if who, err := r.Identify(call("127.0.0.1:5", "192.0.2.1")); err != nil || who.Address != "192.0.2.1:5" {
		t.Errorf("the user: %+v, %v", who, err)
	}
	r.want(t, "a right guess through the same connection", call("127.0.0.1:5", "192.0.2.66"), paused)
	afar := call("10.0.0.1:5", "127.0.0.1")
	if r.want(t, "a loopback address through a connection that others can read", afar, stranger); Private(afar) {
		t.Error("that call counts as private")
	}
}
