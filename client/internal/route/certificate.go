package route

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// A connection shows its certificate only when it opens, and a server ends it after that certificate
// has expired. So the client opens another connection in time. If that one shows a renewed certificate,
// it carries all later calls and streams. The open streams stay where they are: the server lets them
// continue, because both connections have the same loginHeader.

// renewsCertificate reports whether a certificate names the user, and another connection may show
// another one.
func (c *Config) renewsCertificate() bool {
	return c.TLS != nil && c.Login.Header == nil && (c.TLSSource != nil || c.TLS.GetClientCertificate != nil)
}

// now returns the time by which the client judges certificates.
func (c *Config) now() time.Time {
	if c.TLS != nil && c.TLS.Time != nil {
		return c.TLS.Time()
	}
	return time.Now()
}

// reporting returns a configuration that calls shown with the expiry of the certificate that it shows.
func reporting(config *tls.Config, shown func(expires time.Time)) *tls.Config {
	out := config.Clone()
	out.ClientSessionCache = nil // a resumed session would stand for the earlier certificate
	out.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (own *tls.Certificate, err error) {
		if config.GetClientCertificate != nil {
			own, err = config.GetClientCertificate(asked)
		} else if i := slices.IndexFunc(config.Certificates, func(c tls.Certificate) bool { return asked.SupportsCertificate(&c) == nil }); i >= 0 {
			own = &config.Certificates[i]
		} else {
			own = &tls.Certificate{} // none
		}
		if err == nil && own != nil && len(own.Certificate) > 0 {
			if leaf, err := x509.ParseCertificate(own.Certificate[0]); err == nil { // otherwise the server refuses it
				shown(leaf.NotAfter)
			}
		}
		return own, err
	}
	return out
}

// noteCertificate records the certificate that a line shows.
func (c *connection) noteCertificate(l *line, expires time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l.expires = expires
	if c.mu.closed || !slices.Contains(c.mu.lines, l) {
		return
	}
	if c.mu.expires.IsZero() {
		c.renewing.Go(c.renewCertificate)
	} else if c.cfg.now().Before(c.mu.expires) && c.mu.expires.Before(expires) {
		return // other lines may still depend on the earlier certificate
	}
	c.mu.expires = expires
	select {
	case c.shown <- struct{}{}:
	default:
	}
}

// renewCertificate looks for a renewed certificate whenever half of the remaining time has passed.
// After the expiry, the server hangs up, and the next attempt to connect shows what there is.
func (c *connection) renewCertificate() {
	for {
		c.mu.Lock()
		left := c.mu.expires.Sub(c.cfg.now())
		c.mu.Unlock()
		var due <-chan time.Time
		if left > 0 {
			due = time.After(max(left/2, renewSoonest))
		}
		select {
		case <-c.ctx.Done():
			return
		case <-c.shown:
		case <-due:
			if l, err := c.newLine(0); err == nil && (c.greet(c.identified(c.ctx), l) != nil || !c.moveTo(l)) {
				_ = l.Close() // it has carried nothing else
			}
		}
	}
}

// moveTo makes l the line of all later calls, if it has shown another certificate. Each earlier line
// closes when its last stream has ended.
func (c *connection) moveTo(l *line) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed || l.expires.IsZero() || l.expires.Equal(c.mu.expires) {
		return false
	}
	for _, old := range c.mu.lines {
		if old.unused = make(chan struct{}); old.calls == 0 {
			close(old.unused)
		}
		c.renewing.Go(func() {
			select {
			case <-old.unused:
			case <-c.ctx.Done():
			}
			_ = old.Close() // it fails only if it is closed already
		})
	}
	c.mu.lines, c.mu.expires = []*line{l}, l.expires
	return true
}
