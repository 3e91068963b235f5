package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/perdure/perdure/internal/certs"
)

// secure creates the certificates of a cluster with TLS, and returns the block of the configuration that uses them.
func (c *natsCluster) secure() (block string, _ error) {
	if !c.tls {
		return "", nil
	}
	now := time.Now()
	authority, own, err := certs.NewAuthority("nats", now, 24*time.Hour)
	if err != nil {
		return "", err
	}
	issued, err := authority.Issue(certs.Subject{Name: "nats", Hosts: []string{"127.0.0.1"}}, now, 12*time.Hour)
	if err != nil {
		return "", err
	}
	ca, cert, key := filepath.Join(c.dir, "ca.crt"), filepath.Join(c.dir, "nats.crt"), filepath.Join(c.dir, "nats.key")
	c.options = []nats.Option{nats.RootCAs(ca)}
	err = errors.Join(os.WriteFile(ca, own.Cert, 0o600), os.WriteFile(cert, issued.Cert, 0o600), os.WriteFile(key, issued.Key, 0o600))
	return fmt.Sprintf("tls {ca_file: %q, cert_file: %q, key_file: %q}", ca, cert, key), err
}
