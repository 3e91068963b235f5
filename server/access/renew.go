package access

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"
)

// loginHeader has a random text that a client sends with all its calls to one server. It tells the
// clients apart that share the connection of a proxy, or the name of a user.
const loginHeader = "perdure-login"

// renew records the token or certificate of a call. A token extends the earlier tokens that came over
// the same connection with the same loginHeader, if they have the same issuer, user and roles. A
// certificate extends the earlier ones of its user that came with the same loginHeader: a client can
// show another certificate only on another connection.
func (a *Authenticator) renew(ctx context.Context, who *Principal) {
	given := metadata.ValueFromIncomingContext(ctx, loginHeader)
	if len(given) != 1 || given[0] == "" {
		return
	}
	if who.Method == Certificate {
		who.login = a.sum("certificate", given[0], who.Name)
	} else {
		who.login = a.sum(append([]string{"login", given[0], who.Address, who.issuer.URL, who.Name}, slices.Sorted(slices.Values(who.Roles))...)...)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if latest := a.renewed.put(who.login); who.Expires.After(*latest) {
		*latest = who.Expires
	}
}

// Expiry returns when the certificate or token of a client expires. That is later than p.Expires
// if the client has renewed it.
func (a *Authenticator) Expiry(p Principal) time.Time {
	if p.login == (sum{}) {
		return p.Expires
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if latest := a.renewed.get(p.login); latest != nil && latest.After(p.Expires) {
		return *latest
	}
	return p.Expires
}

// Left returns for how long Still accepts a certificate or token that is not renewed.
func (a *Authenticator) Left(p Principal) time.Duration {
	return a.Expiry(p).Add(leeway).Sub(a.options.Now())
}
