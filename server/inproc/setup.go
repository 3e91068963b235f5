package inproc

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Setup is a server as the code that sets its realm up sees it.
type Setup struct {
	host   *Host
	define func(context.Context, catalog.SetUp) (applied bool, _ error)
}

// NewSetup returns the Setup of a server. define is realmedit.Editor.SetUp.
func NewSetup(h *Host, define func(context.Context, catalog.SetUp) (bool, error)) *Setup {
	return &Setup{h, define}
}

// Address is [Host.Address].
func (s *Setup) Address() string { return s.host.Address() }

// Logger returns the logger of the server.
func (s *Setup) Logger() *slog.Logger { return s.host.process.Logger }

// Watch returns the newest view, which may be nil, and a channel that is closed when it changes.
func (s *Setup) Watch() (*catalog.View, <-chan struct{}) { return s.host.realm.Watch() }

// AwaitsData returns why the realm serves no program, or "".
func (s *Setup) AwaitsData() string { return s.host.realm.AwaitsData(s.host.realm.View()) }

// Leads reports whether the server believes that it leads the realm.
func (s *Setup) Leads() bool {
	g := s.host.realm.Group()
	return g != nil && g.Leads()
}

func (s *Setup) principal() access.Principal {
	return access.Principal{Subject: realm.Subject{Name: "setup"}, Method: access.Setup, Address: s.Address(), Private: true}
}

// Define proposes the first definition. Without an error, the view then has that one or an earlier one.
func (s *Setup) Define(ctx context.Context, first catalog.SetUp) error {
	applied, err := s.define(ctx, first)
	if err != nil {
		return err
	}
	if applied {
		s.host.Record(s.principal(), "ApplyRealm", first.File, nil)
	}
	return s.host.realm.Confirm(ctx)
}

// End records that the import is complete, which opens the realm to clients.
func (s *Setup) End(ctx context.Context) error {
	r, err := s.host.realm.Submit(ctx, catalog.EndSetUp{}.Encode(), true)
	if f := realmnode.ChangeFault(ctx, r, err, "it is not known whether the setup has ended"); f != nil {
		return f
	}
	return s.host.realm.Confirm(ctx)
}

// Dial is [Host.Dial] for the import. The connection fails when ctx or the setup has ended.
func (s *Setup) Dial(ctx context.Context) net.Conn {
	return &checkedConn{s.host.Dial(s.principal()), func() error {
		if err := s.host.realm.Confirm(ctx); err != nil {
			return err
		}
		if !s.host.realm.View().Importing {
			return errors.New("another server has ended the setup")
		}
		return nil
	}}
}

// checkedConn keeps a slow importer from undoing the changes of users. For example, s1 stalls, s2 completes the import, and a user
// deletes a queue. s1 then finds that queue missing, and the views of s1 and of the cluster's leader may both be old.
//
// So a request leaves only if a majority confirms, after the client has composed it, that the setup still lasts. The request then rests on
// a topology that no user has changed. Each change of a topology expects the version on which it rests, so it fails if it arrives after a user's.
type checkedConn struct {
	net.Conn
	check func() error
}

func (c *checkedConn) Write(b []byte) (int, error) {
	if err := c.check(); err != nil {
		return 0, errors.Join(err, c.Close())
	}
	return c.Conn.Write(b)
}
