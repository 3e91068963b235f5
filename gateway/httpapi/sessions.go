package httpapi

import (
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/perdure/perdure/server/access"
)

// sessions are the users who have logged in with a browser.
type sessions struct {
	mu struct {
		sync.Mutex
		all    map[sessionKey]*session
		logins map[string]int // by user, since minute
		minute time.Time
	}
}

// sessionKey is the hash of a cookie, so that the time of a look-up says nothing about the cookie.
type sessionKey [sha256.Size]byte

func keyOf(cookie string) sessionKey { return sha256.Sum256([]byte(cookie)) }

type session struct {
	who         access.Principal
	began, used time.Time
}

func (s *session) over(now time.Time) bool {
	return now.Sub(s.began) >= sessionLife || now.Sub(s.used) >= sessionIdle
}

func newSessions() *sessions {
	s := &sessions{}
	s.mu.all = map[sessionKey]*session{}
	return s
}

// countLogin counts a login of a user. Beyond the limit, it returns how long the user must wait.
func (s *sessions) countLogin(user string, now time.Time) (pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.mu.minute) >= time.Minute {
		s.mu.logins, s.mu.minute = map[string]int{}, now
	}
	if s.mu.logins[user]++; s.mu.logins[user] <= maxLogins {
		return 0
	}
	return s.mu.minute.Add(time.Minute).Sub(now)
}

// begin returns the cookie of a new session. A user with too many sessions loses one of them, and not
// that of another user.
func (s *sessions) begin(who access.Principal, now time.Time) (cookie string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var oldest, oldestOwn sessionKey
	older := func(a *session, than sessionKey) bool {
		return s.mu.all[than] == nil || a.used.Before(s.mu.all[than].used)
	}
	own := 0
	for key, other := range s.mu.all {
		if other.over(now) {
			delete(s.mu.all, key)
			continue
		}
		if older(other, oldest) {
			oldest = key
		}
		if other.who.Name == who.Name {
			if own++; older(other, oldestOwn) {
				oldestOwn = key
			}
		}
	}
	if own >= maxSessionsOfUser {
		delete(s.mu.all, oldestOwn)
	} else if len(s.mu.all) >= maxSessions {
		delete(s.mu.all, oldest)
	}
	cookie = rand.Text()
	s.mu.all[keyOf(cookie)] = &session{who, now, now}
	return cookie
}

// use returns the user of a session.
func (s *sessions) use(cookie string, now time.Time) (who access.Principal, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.mu.all[keyOf(cookie)]
	if found == nil || found.over(now) {
		return who, false
	}
	found.used = now
	return found.who, true
}

func (s *sessions) end(cookie string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.all, keyOf(cookie))
}
