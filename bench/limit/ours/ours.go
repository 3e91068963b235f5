package ours

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/ratio"
	"github.com/perdure/perdure/internal/fleet"
)

// servers is the number of servers on every side of a comparison.
const servers = 3

// A Binary is a perdure program. Close removes it if Open built it.
type Binary struct {
	path string
	dir  string // to remove; empty if the binary was given
}

// Open returns the binary at path or, if that is empty, builds one.
func Open(ctx context.Context, path string) (*Binary, error) {
	if path != "" {
		if _, err := os.Stat(path); err != nil {
			return nil, fmt.Errorf("the binary of perdure: %w", err)
		}
		return &Binary{path: path}, nil
	}
	dir, err := os.MkdirTemp("", "perdure-binary-")
	if err != nil {
		return nil, err
	}
	b := &Binary{dir: dir}
	b.path, err = fleet.Program(ctx, dir)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// Close removes what Open made.
func (b *Binary) Close() error {
	if b.dir == "" {
		return nil
	}
	return os.RemoveAll(b.dir)
}

// StartDoor starts three servers with empty directories and with the AMQP door. They have the durability and the round trip of row,
// and the virtual host / in their only cluster. The caller stops them.
func (b *Binary) StartDoor(ctx context.Context, row ratio.Load) (*bench.Servers, error) {
	realm := bench.Realm{Durability: row.Durability, Servers: servers}.Document()
	realm = fmt.Appendf(realm, "amqp: {vhosts: [{name: /, cluster: %s}]}\n", bench.DefaultEndpoint)
	return bench.StartServers(ctx, b.path, servers, row.Durability, bench.ServerOptions{Realm: realm, AMQP: true, RoundTrip: row.Distance()})
}

// Run starts three servers with empty directories, puts the load l on them, and stops
// them. The servers have the durability and the round trip of row. Run returns an error if
// no durable kept the messages, because that cannot be compared with systems that store them.
func (b *Binary) Run(ctx context.Context, row ratio.Load, l bench.Load) (f *bench.Figures, err error) {
	l.RoundTrip = row.Distance()
	s, err := bench.StartServers(ctx, b.path, servers, row.Durability, bench.ServerOptions{
		Realm: l.Realm(row.Durability, servers).Document(), RoundTrip: l.RoundTrip, TLS: l.TLS,
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	l.Connect, l.Usage, l.Servers = s.Connect, s.Usage, s
	f, err = bench.Run(ctx, l)
	if err != nil {
		return nil, err
	}
	if !f.Interested {
		return nil, errors.New("no durable was interested: nothing was stored")
	}
	return f, nil
}
