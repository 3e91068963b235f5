package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/access"
)

// cookieName differs between servers, because a browser shares cookies among all ports of a host.
func (a *API) cookieName() string {
	sum := sha256.Sum256([]byte(a.server.Name() + " " + a.server.Address()))
	return fmt.Sprintf("perdure_session_%x", sum[:4])
}

func (a *API) cookieOf(r *http.Request) string {
	cookie, err := r.Cookie(a.cookieName())
	if err != nil {
		return ""
	}
	return cookie.Value
}

// admit returns who sent a request, or why the sender may make no call. The header Authorization comes
// first, then the cookie, then the certificate.
func (a *API) admit(r *http.Request) (who access.Principal, inSession bool, err error) {
	authorization := r.Header.Values("Authorization")
	if cookie := a.cookieOf(r); cookie != "" && len(authorization) == 0 && a.server.Secured() {
		if who, ok := a.sessions.use(cookie, time.Now()); ok {
			if who, err = a.server.Resume(r, who); err != nil {
				a.sessions.end(cookie)
			}
			return who, err == nil, err
		}
	}
	if who, err = a.server.Identify(r, authorization); err != nil {
		return who, false, err
	}
	return who, false, a.server.Admit(r, who)
}

// sessionView is the answer of the routes of a session.
type sessionView struct {
	Server        string `json:"server"`
	Version       string `json:"version"`
	Secured       bool   `json:"secured"`
	LoginRequired bool   `json:"login_required"`
	Why           string `json:"why,omitempty"` // a login is required
	User          string `json:"user"`
	Method        string `json:"method"`
	Session       bool   `json:"session"`
	server.Standing
	VirtualHosts []virtualHostView `json:"vhosts,omitempty"`
}

// sessionView describes a sender. who is nil if the sender was not admitted.
func (c *call) sessionView(who *access.Principal, inSession bool) *sessionView {
	g := c.api.server
	v := &sessionView{
		Server: g.Name(), Version: c.api.options.Version, Secured: g.Secured(), LoginRequired: who == nil, Session: inSession,
	}
	if httpjson.ValueOr(c.Params, "endpoints", true) {
		v.Standing = g.Standing(c.r, who)
		if v.May.ReadRealm {
			v.VirtualHosts = virtualHostViews(g.Definition())
		}
	} else {
		v.Standing = g.BriefStanding(c.r, who)
	}
	if who != nil {
		v.User, v.Method = who.Name, string(who.Method)
	}
	return v
}

func getSession(_ context.Context, c *call) (_ *sessionView, err error) {
	var inSession bool
	switch c.who, inSession, err = c.api.admit(c.r); {
	case err == nil:
		return c.sessionView(&c.who, inSession), nil
	case c.r.Header.Get("Authorization") != "":
		return nil, c.refused(err)
	}
	v := c.sessionView(nil, false)
	v.Why = err.Error()
	return v, nil
}

func logIn(_ context.Context, c *call) (*sessionView, error) {
	g, user := c.api.server, c.Text("user")
	var authorization string
	switch {
	case !g.Secured():
		return nil, httpjson.Invalid("the realm definition has no section security, so there are no users to log in")
	case c.Text("token") != "" && user == "" && c.Text("password") == "":
		authorization = "Bearer " + c.Text("token")
	case c.Text("token") == "" && user != "" && !strings.Contains(user, ":"):
		authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+c.Text("password")))
	default:
		return nil, httpjson.Invalid("give either a user, whose name has no colon, and a password, or a token")
	}
	who, err := g.Identify(c.r, []string{authorization})
	if err == nil {
		if pause := c.api.sessions.countLogin(who.Name, time.Now()); pause > 0 {
			const why = "user %q has logged in %d times within a minute; keep the cookie, or send the header Authorization"
			return nil, httpjson.Failuref("THROTTLED", why, who.Name, maxLogins).WithPause(pause)
		}
	}
	if g.Record(who, "LogIn", "session", err); err != nil {
		return nil, err
	}
	if who.Method != access.Password && who.Method != access.Token {
		return nil, httpjson.Invalid("the section security was removed from the realm definition meanwhile")
	}
	c.api.sessions.end(c.api.cookieOf(c.r))
	c.setCookie(c.api.sessions.begin(who, time.Now()), 0)
	return c.sessionView(&who, true), nil
}

func logOut(_ context.Context, c *call) (nothing, error) {
	c.api.sessions.end(c.api.cookieOf(c.r))
	c.setCookie("", -1)
	return nothing{}, nil
}

// setCookie sets the cookie until the browser closes, or deletes it with a negative maxAge.
func (c *call) setCookie(value string, maxAge int) {
	http.SetCookie(c.w, &http.Cookie{
		Name: c.api.cookieName(), Value: value, Path: prefix, MaxAge: maxAge,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: c.api.server.Encrypted(c.r),
	})
}
