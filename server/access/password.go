package access

import (
	"context"
	"errors"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
)

const (
	// passwordValid is how long a right password is remembered: after its check, and by a connection after its last
	// use. A changed one is noticed at once.
	passwordValid = 5 * time.Minute
	// otherPasswords is how many other passwords for the same user end the proof of a connection. A proxy may let a
	// guesser use that connection.
	otherPasswords = 2 * freeOfName
)

// attempt is a password for a name from a source.
type attempt struct {
	pair
	hash, password string
	exists         bool   // the user has a password
	oldHash        string // of its previous password; empty if that is not valid

	credentials sum // of name, hashes and password
	id          sum // of these and the source
}

// shown is the proof that a connection has shown the password of a user.
type shown struct {
	credentials sum
	proof       sum // as in Principal
	until       time.Time
	others      int // passwords that it has tried since
}

// check is an attempt that waits for its turn, or has it. Equal attempts share it.
type check struct {
	id        sum
	done      chan struct{} // closed when the fields below are set
	proof     sum           // as in Principal
	refusal   *fault.Fault
	abandoned bool // its caller has left before its turn
}

// checkPassword returns the user of a password. It answers for an unknown user as for a wrong
// password, after the same time.
func (a *Authenticator) checkPassword(ctx context.Context, c connection, state State, name, password string) (Principal, *fault.Fault) {
	if realm.ValidName(name) != nil || len(password) > passwords.MaxBytes {
		return Principal{}, wrongPassword()
	}
	at := &attempt{pair: pair{name, c.source}, password: password}
	if at.hash, at.exists = state.Users[name]; !at.exists {
		at.hash = passwords.Decoy
	}
	at.oldHash = state.oldHash(name, a.options.Now())
	at.credentials, at.id = a.sum("password", name, at.hash, at.oldHash, password), a.sum("attempt", c.source, name, at.hash, at.oldHash, password)
	// Only a connection that has shown the password passes the throttle. Otherwise a guesser could
	// tell the password of an active user from all others, as fast as it can ask.
	link := a.sum("shown", c.Address, c.proxy, name, at.hash, at.oldHash)
	proof, known := a.hasShown(link, at)
	if !known {
		var f *fault.Fault
		if proof, f = a.share(ctx, at); f != nil {
			return Principal{}, f
		}
		a.mu.Lock()
		*a.shown.put(link) = shown{credentials: at.credentials, proof: proof, until: a.options.Now().Add(passwordValid)}
		a.mu.Unlock()
	}
	return Principal{Subject: realm.Subject{Name: name}, Method: Password, Address: c.Address, bare: c.bare, remote: c.remote, proof: proof}, nil
}

// hasShown reports whether a connection has shown this password before. Then it renews the proof.
func (a *Authenticator) hasShown(link sum, at *attempt) (proof sum, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch s, now := a.shown.get(link), a.options.Now(); {
	case s == nil:
	case !now.Before(s.until) || s.others >= otherPasswords:
		a.shown.Remove(link)
	case s.credentials == at.credentials:
		s.until = now.Add(passwordValid)
		return s.proof, true
	case a.wrong.get(at.id) == nil:
		s.others++
	}
	return sum{}, false
}

// share returns the proof of an attempt, or why it fails. It joins the newest check of its name and source, if that has the same
// password. It joins no older one: a right guess would overtake the wrong ones before it, and escape their pause.
func (a *Authenticator) share(ctx context.Context, at *attempt) (sum, *fault.Fault) {
	for {
		if f := a.admit(at, a.throttle.pause); f != nil {
			return sum{}, f
		}
		a.mu.Lock()
		c := a.checks[at.pair]
		joins := c != nil && c.id == at.id
		if !joins {
			c = &check{id: at.id, done: make(chan struct{}), abandoned: true}
			a.checks[at.pair] = c
		}
		a.mu.Unlock()
		if !joins {
			return a.lead(ctx, at, c)
		}
		select {
		case <-c.done:
			if !c.abandoned {
				return c.proof, c.refusal
			}
		case <-ctx.Done():
			return sum{}, notInTime(context.Cause(ctx))
		}
	}
}

// lead carries a check out, for all attempts that share it.
func (a *Authenticator) lead(ctx context.Context, at *attempt, c *check) (sum, *fault.Fault) {
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.checks[at.pair] == c {
			delete(a.checks, at.pair)
		}
		close(c.done)
	}()
	switch leave, err := a.turns.enter(ctx, at.source); {
	case errors.Is(err, errCrowded):
		c.refusal = fault.Newf(perdurepb.Reason_REASON_THROTTLED, "%v; try again soon", err)
	case err != nil:
		return sum{}, notInTime(err)
	default:
		defer leave()
		c.proof, c.refusal = a.verifyPassword(at)
	}
	c.abandoned = false
	return c.proof, c.refusal
}

// verifyPassword decides an attempt that has its turn, and records how it has ended.
func (a *Authenticator) verifyPassword(at *attempt) (sum, *fault.Fault) {
	if f := a.admit(at, a.throttle.wait); f != nil { // other attempts may have failed meanwhile
		return sum{}, f
	}
	who, recalled := a.recall(at.credentials, connection{})
	right := recalled
	if !recalled {
		hash := at.matchingHash()
		who.proof, right = a.sum("hash", hash), hash != ""
	}
	if right && !recalled {
		a.remember(at.credentials, who, a.options.Now().Add(passwordValid))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case recalled:
		a.throttle.know(at.name, at.source)
	case right:
		a.throttle.succeed(at.name, at.source)
	default:
		a.wrong.put(at.id)
		a.throttle.fail(at.name, at.source, a.options.Now())
		return sum{}, wrongPassword()
	}
	return who.proof, nil
}

// matchingHash returns the hash that has the password, or "". That takes long.
func (at *attempt) matchingHash() string {
	if passwords.Verify(at.hash, []byte(at.password)) && at.exists {
		return at.hash
	}
	if at.oldHash != "" && passwords.Verify(at.oldHash, []byte(at.password)) {
		return at.oldHash
	}
	return ""
}

func wrongPassword() *fault.Fault { return refused("the user or the password is wrong") }

func notInTime(cause error) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_THROTTLED, "the password was not checked in time: %v", cause)
}

// admit returns an error if the same attempt has failed before, or if it must wait because others
// have failed. A repeated attempt is not a guess: it tells the client nothing new. So a program with
// an old password does not make others at its address wait. ask is a method of the throttle.
func (a *Authenticator) admit(at *attempt, ask func(name, source string, now time.Time) time.Duration) *fault.Fault {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.wrong.get(at.id) != nil {
		return wrongPassword()
	}
	pause := ask(at.name, at.source, a.options.Now())
	if pause == 0 {
		return nil
	}
	f := fault.Newf(perdurepb.Reason_REASON_THROTTLED, "too many failed attempts to log in; the next one is possible in %v", pause.Round(100*time.Millisecond))
	f.Pause = pause
	return f
}
