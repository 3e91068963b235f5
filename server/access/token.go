package access

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
)

const (
	// tokenValid is how long the result of checking a token is remembered.
	tokenValid = time.Minute
	// leeway is how much the clocks of servers and issuers may differ.
	leeway = time.Minute
	// maxRoles bounds the roles of a token.
	maxRoles = 1000
)

// algorithms are those with a public key. A server must not be able to sign tokens.
var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// checkToken returns the user of a bearer token.
func (a *Authenticator) checkToken(ctx context.Context, c connection, s *realm.Security, text string) (Principal, *fault.Fault) {
	credentials := a.sum("token", text)
	if who, ok := a.recall(credentials, c); ok && slices.Contains(s.Issuers, who.issuer) {
		return who, nil
	}
	token, err := jwt.ParseSigned(text, algorithms)
	if err != nil {
		return Principal{}, refused("the token is not a JWT with a signature of a public key (RS, PS, ES or EdDSA)")
	}
	var unsafe jwt.Claims
	if err := token.UnsafeClaimsWithoutVerification(&unsafe); err != nil {
		return Principal{}, refused("the token has no readable claims")
	}
	i := slices.IndexFunc(s.Issuers, func(i realm.Issuer) bool { return i.URL == unsafe.Issuer })
	if i < 0 {
		return Principal{}, refused("the token's issuer %.200q is not among the issuers of the realm definition", unsafe.Issuer)
	}
	issuer := s.Issuers[i]
	var claims jwt.Claims
	var all map[string]any
	if err := a.verify(ctx, token, credentials, issuer, &claims, &all); errors.As(err, new(lacking)) {
		return Principal{}, fault.Newf(perdurepb.Reason_REASON_ISSUER_UNAVAILABLE, "the token of %s cannot be checked now: %v; try again", issuer.URL, err)
	} else if err != nil {
		return Principal{}, refused("the token of %s is not accepted: %v", issuer.URL, err)
	}
	now := a.options.Now()
	if err := claims.ValidateWithLeeway(jwt.Expected{Issuer: issuer.URL, AnyAudience: issuer.AllAudiences(), Time: now}, leeway); err != nil {
		return Principal{}, refused("the token of %s is not accepted: %s", issuer.URL, reasonOf(err, issuer))
	}
	if claims.Expiry == nil {
		return Principal{}, refused("the token of %s is not accepted: it has no claim exp, so it would be valid for ever", issuer.URL)
	}
	who := Principal{Method: Token, Address: c.Address, Expires: claims.Expiry.Time(), bare: c.bare, remote: c.remote, issuer: issuer}
	key := issuer.UserClaim
	if key == "" {
		key = "sub"
	}
	who.Name, _ = claim(all, key).(string)
	if realm.ValidUserName(who.Name) != nil {
		return Principal{}, refused("the token of %s is not accepted: its claim %s does not name a user", issuer.URL, key)
	}
	if unverified(all, key) {
		return Principal{}, refused("the token of %s is not accepted: the issuer has not verified the address in its claim %s; verify it there", issuer.URL, key)
	}
	who.Roles = roles(all, issuer.RolesClaim)
	until := now.Add(tokenValid)
	if end := who.Expires.Add(leeway); end.Before(until) {
		until = end
	}
	a.remember(credentials, who, until)
	return who, nil
}

// verify checks the signature, and then reads the claims. text is the sum of the token's text.
func (a *Authenticator) verify(ctx context.Context, token *jwt.JSONWebToken, text sum, issuer realm.Issuer, claims ...any) error {
	header := token.Headers[0] // ParseSigned accepts exactly one signature
	return a.issuers.verify(ctx, issuer, signature{id: header.KeyID, token: text, fits: func(k jose.JSONWebKey) bool {
		return (k.Algorithm == "" || k.Algorithm == header.Algorithm) && token.Claims(k.Key, claims...) == nil
	}})
}

func reasonOf(err error, issuer realm.Issuer) string {
	switch {
	case errors.Is(err, jwt.ErrExpired):
		return "it has expired"
	case errors.Is(err, jwt.ErrNotValidYet), errors.Is(err, jwt.ErrIssuedInTheFuture):
		return "it is not valid yet; compare the clocks of the server and the issuer"
	case errors.Is(err, jwt.ErrInvalidAudience):
		return "it is for other services: its claim aud does not have " + strings.Join(issuer.AllAudiences(), " or ")
	}
	return "a claim is not as expected"
}

// claim returns a claim. A dot leads into a claim that has others, unless the whole name exists.
func claim(claims map[string]any, name string) any {
	if value, ok := claims[name]; ok {
		return value
	}
	for i, c := range name {
		if inner, ok := claims[name[:i]].(map[string]any); c == '.' && ok {
			if value := claim(inner, name[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}

// unverified reports whether the issuer says that it has not verified a claim, as email_verified does
// for email. Some issuers write the truth value as a text.
func unverified(claims map[string]any, name string) bool {
	verified := claim(claims, name+"_verified")
	return verified != nil && verified != true && verified != "true"
}

// roles returns the roles in a claim, which is a text or a list of texts.
func roles(claims map[string]any, name string) (list []string) {
	if name == "" {
		return nil
	}
	switch v := claim(claims, name).(type) {
	case string:
		if name == "scope" || name == "scp" { // these have several words by definition
			list = strings.Fields(v)
		} else {
			list = []string{v}
		}
	case []any:
		for _, item := range v {
			if text, ok := item.(string); ok {
				list = append(list, text)
			}
		}
	}
	return list[:min(len(list), maxRoles)]
}
