package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Files are the files with a program's own certificate, and with the authorities whose
// certificates it accepts. Own certificate and key are given together or not at all.
type Files struct{ Cert, Key, CA string }

// Given reports whether there is any file.
func (f Files) Given() bool { return f != Files{} }

// content is what the files have.
type content struct {
	own   *tls.Certificate // nil if there is none
	roots *x509.CertPool   // nil if there are none

	chain       []*x509.Certificate // those of own
	authorities []*x509.Certificate // those of roots
	ownEnd      end                 // of the chain
}

// usable returns why others would refuse the program's own certificate now, or nil.
func (c content) usable() error {
	switch now := time.Now(); {
	case c.own == nil:
	case now.Before(c.own.Leaf.NotBefore):
		return fmt.Errorf("it is valid only from %s", c.own.Leaf.NotBefore.UTC().Format(time.RFC3339))
	case !now.Before(c.ownEnd.at):
		return fmt.Errorf("a certificate in %s expired at %s", c.ownEnd.file, c.ownEnd.at.UTC().Format(time.RFC3339))
	}
	return nil
}

// texts are the texts of the files. A file that is not given has none.
type texts struct{ cert, key, ca string }

// read reads the files. It does not read a pipe twice, and takes its text from last.
func (f Files) read(last texts) (t texts, err error) {
	if (f.Cert == "") != (f.Key == "") {
		return t, fmt.Errorf("a certificate and its key belong together; give both: certificate %q, key %q", f.Cert, f.Key)
	}
	t = last
	for _, file := range []struct {
		name string
		text *string
	}{{f.Cert, &t.cert}, {f.Key, &t.key}, {f.CA, &t.ca}} {
		if info, err := os.Stat(file.name); file.name == "" || *file.text != "" && err == nil && !info.Mode().IsRegular() {
			continue
		}
		text, err := readText(file.name)
		if err != nil {
			return t, err
		}
		*file.text = string(text)
	}
	return t, nil
}

// parse returns the content of the files' texts.
func (f Files) parse(t texts) (content, error) {
	var c content
	if f.Cert != "" {
		own, err := tls.X509KeyPair([]byte(t.cert), []byte(t.key))
		if err != nil {
			return c, fmt.Errorf("certificate %s with key %s: %w", f.Cert, f.Key, err)
		}
		if c.chain, err = Parse([]byte(t.cert)); err != nil {
			return c, fmt.Errorf("%s: %w", f.Cert, err)
		}
		own.Leaf, c.own = c.chain[0], &own
	}
	if f.CA != "" {
		list, err := Parse([]byte(t.ca))
		if err != nil {
			return c, fmt.Errorf("%s: %w", f.CA, err)
		}
		c.roots, c.authorities = x509.NewCertPool(), list
		for _, root := range list {
			c.roots.AddCert(root)
		}
	}
	if c.own != nil {
		c.ownEnd = f.chainEnd(c.chain[0], c.chain[1:], c.authorities)
	}
	return c, nil
}

// readText reads a file that an editor may have saved with a byte order mark, or as UTF-16.
func readText(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(usertext.NewReader(bytes.NewReader(text))) // the caller recognizes DER
}

// lookEvery is how often a Keeper looks whether the files have changed.
const lookEvery = time.Second

// Keeper has the content of files, and reads them again when they change. So certificates and
// authorities are replaced without a restart. Its methods may be called concurrently.
type Keeper struct {
	files  Files
	logger *slog.Logger

	mu     sync.Mutex
	looked time.Time
	texts  texts // of now. Time and size do not tell a renewed certificate from the old one.
	now    content
	seen   string // the problem of the last look
	told   string // the problem that was logged last
}

// Keep reads the files.
func Keep(files Files, logger *slog.Logger) (*Keeper, error) {
	k := &Keeper{files: files, logger: logger, looked: time.Now()}
	var err error
	if k.texts, err = files.read(texts{}); err != nil {
		return nil, err
	}
	if k.now, err = files.parse(k.texts); err != nil {
		return nil, err
	}
	return k, files.expired(k.now)
}

// expired returns an error if the program's own certificate is not valid any more.
func (f Files) expired(c content) error {
	if c.own == nil || time.Now().Before(c.own.Leaf.NotAfter) {
		return nil
	}
	return fmt.Errorf("certificate %s expired at %s; issue a new one", f.Cert, c.own.Leaf.NotAfter.UTC().Format(time.RFC3339))
}

// Name returns the name in the program's own certificate.
func (k *Keeper) Name() string {
	if own := k.current().own; own != nil {
		return own.Leaf.Subject.CommonName
	}
	return ""
}

// Ends returns when the files stop working, and the file whose certificate expires then: the program's
// own certificate, one of its chain, or the last of the authorities.
func (k *Keeper) Ends() (file string, at time.Time) {
	c := k.current()
	first := c.ownEnd
	if last := k.files.authoritiesEnd(c.authorities); c.own == nil {
		first = last
	} else if c.roots != nil {
		first = earlier(first, last)
	}
	return first.file, first.at
}

// current returns the content of the files. While they cannot be read, as when somebody is
// replacing them, it returns the last content. It logs a problem that two looks in a row have found.
func (k *Keeper) current() content {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.looked) < lookEvery {
		return k.now
	}
	k.looked = time.Now()
	if err := k.look(); err == nil {
		k.seen, k.told = "", ""
	} else if err.Error() != k.seen {
		k.seen = err.Error()
	} else if err.Error() != k.told {
		k.told = err.Error()
		k.logger.Error("certificates were changed, and cannot be used; the previous ones stay in use", "cert", k.files.Cert, "err", err)
	}
	return k.now
}

// look takes over what has changed in the files. The error says what it has left out.
func (k *Keeper) look() (problem error) {
	read, err := k.files.read(k.texts)
	if err != nil || read == k.texts {
		return err
	}
	next, err := k.files.parse(read)
	if err != nil {
		return err
	}
	if why := next.usable(); why != nil && read.cert != k.texts.cert && k.now.usable() == nil {
		// The valid certificate stays. Changed authorities count all the same: one may have been withdrawn.
		problem = fmt.Errorf("the new certificate is not valid: %w", why)
		if read.cert, read.key = k.texts.cert, k.texts.key; read == k.texts {
			return problem
		}
		if next, err = k.files.parse(read); err != nil {
			return err
		}
	}
	k.texts, k.now = read, next
	k.logger.Info("certificates read again", "cert", k.files.Cert, "ca", k.files.CA)
	return problem
}

// Server returns the TLS configuration of a listener. If members is true, the other side must
// have a certificate from the authorities in the files.
func (k *Keeper) Server(members bool) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS13}
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return k.current().own, nil }
	if members {
		// The authorities may change, so the check is our own.
		config.ClientAuth = tls.RequireAnyClientCert
		config.VerifyConnection = func(s tls.ConnectionState) error { return k.verify(s, x509.ExtKeyUsageClientAuth) }
	}
	return config
}

// Peers returns the TLS configuration of a listener for other servers. Their certificates must allow
// both usages, because servers connect to each other. That of a client allows only one.
func (k *Keeper) Peers() *tls.Config {
	config := k.Server(true)
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if err := k.verify(s, x509.ExtKeyUsageClientAuth); err != nil {
			return err
		}
		if err := k.verify(s, x509.ExtKeyUsageServerAuth); err != nil {
			return fmt.Errorf("the certificate of %q is not that of a server, which needs the usage server auth: %w", Name(s), err)
		}
		return nil
	}
	return config
}

// Clients returns the TLS configuration of a gRPC server. While required returns true, clients need a
// certificate from the authorities in the files. At other times they may connect without one. One that
// they show must be valid.
func (k *Keeper) Clients(required func() bool) *tls.Config {
	strict, open := k.Server(true), k.Server(true)
	open.ClientAuth = tls.RequestClientCert
	open.NextProtos = []string{"h2"}
	open.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil
		}
		return strict.VerifyConnection(s)
	}
	strict.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if required() {
			return nil, nil // strict itself
		}
		return open, nil
	}
	return strict
}

// Member returns the TLS configuration with which a server connects to another one. The other
// side must have a certificate from the same authorities. Its name is checked by the caller:
// see [Name].
func (k *Keeper) Member() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		InsecureSkipVerify:   true, // VerifyConnection checks the certificate
		VerifyConnection:     func(s tls.ConnectionState) error { return k.verify(s, x509.ExtKeyUsageServerAuth) },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return k.current().own, nil },
	}
}

func (k *Keeper) verify(s tls.ConnectionState, usage x509.ExtKeyUsage) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("the other side has no certificate")
	}
	others := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		others.AddCert(c)
	}
	_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: k.current().roots, Intermediates: others, KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// Name returns the name that the other side of a connection has proven.
func Name(s tls.ConnectionState) string {
	if len(s.PeerCertificates) == 0 {
		return ""
	}
	return s.PeerCertificates[0].Subject.CommonName
}

// Client returns the TLS configuration of a client. It accepts servers with a certificate from
// the authorities that the files have now or, if none are given, from those that the system trusts.
// Each connection shows the newest certificate of the program.
func (k *Keeper) Client() *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: k.current().roots}
	if k.files.Cert != "" {
		config.GetClientCertificate = k.Member().GetClientCertificate
	}
	return config
}

// Client reads the files, and returns what [Keeper.Client] does.
func (f Files) Client() (*tls.Config, error) {
	k, err := Keep(f, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return k.Client(), nil
}
