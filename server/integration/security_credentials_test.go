//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/internal/base/guard"
)

// renewals is a secured server whose clock for credentials can be set forward.
type renewals struct {
	*node
	ours   *authority
	tokens tokens
}

func startRenewals(t *testing.T) *renewals {
	t.Helper()
	r := &renewals{ours: newAuthority(t)}
	r.node = securedServer(t, r.ours)

	var issuers string
	r.tokens, issuers = newTokens(t)
	document := replace(t, secured(), "      - name: small\n", "      - {name: values, durables: [{name: table, type: map}]}\n      - name: small\n")
	document = replace(t, document, "endpoints:\n", "endpoints:\n  - {name: values, store: values}\n")
	document = replace(t, document, "    durability: async\n", "    durability: async\n    client_timeout: 1m\n")
	r.apply(document + "    - {name: app, allow: [{may: [publish, subscribe, create-durables], endpoints: ['*']}, {may: [coordinate], clusters: ['*']}]}\n" + issuers)
	return r
}

// must returns v, and panics if there is an error.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// connectTo connects the public client, from the host of the clients.
func (n *node) connectTo(addresses string, opts ...client.Option) (*client.Client, error) {
	return client.Connect(n.ctx(), addresses, append(opts, client.WithDialer(clientHost(n.t).Dial))...)
}

func (r *renewals) connect(opts ...client.Option) *client.Client {
	c := must(r.connectTo(r.ClientAddr(), opts...))
	r.t.Cleanup(func() { _ = c.Close(context.Background()) }) // its streams may have failed
	return c
}

// pass lets time pass, and has the server look at the open streams.
func (r *renewals) pass(d time.Duration) {
	r.ahead.Add(int64(d))
	r.Guard.Review(r.Realm.View())
}

// work opens streams of all kinds. The function that it returns checks that they all still work.
func (r *renewals) work(c *client.Client) (check func()) {
	t, ctx := r.t, r.ctx()
	lock, group := must(c.Lock(ctx, "flights", "L")), must(c.Group(ctx, "flights", "G"))
	fence := must(group.AwaitActive(ctx))
	p, s := must(c.Publisher(ctx, "flights")), must(c.Subscribe(ctx, "flights", client.Durable("audit")))
	m, watcher := must(c.Map(ctx, "values", "table")), must(c.Subscribe(ctx, "values", client.Durable("table")))
	table := must(c.Table(ctx, "values", client.OfLastValues("table")))
	replier := must(c.Subscribe(ctx, "small"))
	go func() {
		_ = replier.Consume(ctx, func(ctx context.Context, d client.Delivery) error { // a request fails if it ends
			_, err := d.Reply(ctx, &message.Message{})
			return err
		})
	}()
	round := 0
	check = func() {
		round++
		key := fmt.Sprint(round)
		must(p.Publish(ctx, &message.Message{Key: key}))
		for must(s.Receive(ctx)).Key() != key {
		}
		id := must(m.Put(ctx, key, nil))
		for must(watcher.Receive(ctx)).Key() != key {
		}
		if err := table.Wait(ctx, id); err != nil {
			t.Fatal(err)
		}
		must(c.Request(ctx, "small", &message.Message{}))
		r.until("the seats have their streams", func() bool { return lock.Err() != nil || len(r.joins()) == 2 })
		for _, f := range []client.Fence{lock.Fence(), fence} {
			must(c.Tx().Publish("flights", &message.Message{}).Fenced(f).Commit(ctx))
		}
		if err := lock.Err(); err != nil {
			t.Fatal(err)
		}
	}
	check()
	return check
}

// source returns credentials whose token expires at the time in until, in seconds since 1970.
func (r *renewals) source(until *atomic.Int64) client.Option {
	return client.WithCredentials(client.TokenSource(func(context.Context) (string, error) {
		return strings.TrimPrefix(r.tokens.sign("app", time.Unix(until.Load(), 0)), "Bearer "), nil
	}))
}

// A client shows its next token before the last one expires, also if it is idle. No stream ends.
func TestTokenIsRenewedInTime(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testTokenIsRenewedInTime)
}

func testTokenIsRenewedInTime(t *testing.T) {
	r := startRenewals(t)
	var until atomic.Int64
	until.Store(time.Now().Unix() + 2)
	check := r.work(r.connect(client.WithTLS(r.ours.client()), r.source(&until)))
	seats := r.joins()
	until.Add(3600)
	r.until("the client has shown its next token", func() bool { return r.Guard.Access.Expiry(seats[0].Who).Unix() == until.Load() })
	r.pass(30 * time.Minute)
	for _, c := range append(seats, r.Guard.Streams()...) {
		if err := c.Revoked(); err != nil {
			t.Errorf("%s: %v", c.Method, err)
		}
	}
	check()
	r.pass(time.Hour)
	if slices.ContainsFunc(seats, func(c guard.Stream) bool { return c.Revoked() == nil }) {
		t.Error("a stream outlasts the renewed token")
	}
}

// If the client has not shown its next token in time, its streams resume with it.
func TestStreamsResumeWithTheNextToken(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStreamsResumeWithTheNextToken)
}

func testStreamsResumeWithTheNextToken(t *testing.T) {
	r := startRenewals(t)
	var until atomic.Int64
	until.Store(time.Now().Unix() + 3600)
	check := r.work(r.connect(client.WithTLS(r.ours.client()), r.source(&until)))
	until.Add(2 * 3600)
	r.pass(2 * time.Hour)
	check()
}

// A client reads its files again when its certificate has expired, and its streams resume.
func TestStreamsResumeWithTheNextCertificate(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStreamsResumeWithTheNextCertificate)
}

func testStreamsResumeWithTheNextCertificate(t *testing.T) {
	for _, reviewed := range []bool{true, false} { // else a new call meets the expired certificate first
		r := startRenewals(t)
		cert, key := filepath.Join(t.TempDir(), "crt"), filepath.Join(t.TempDir(), "key")
		issue := func(valid time.Duration) {
			pair := must(r.ours.by.Issue(certs.Subject{Name: "app"}, time.Now(), valid))
			if err := errors.Join(os.WriteFile(cert, pair.Cert, 0o600), os.WriteFile(key, pair.Key, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		issue(time.Hour)
		check := r.work(r.connect(client.WithTLSFiles(r.config.TLSCA, cert, key)))
		issue(24 * time.Hour)
		if r.ahead.Add(int64(2 * time.Hour)); reviewed {
			r.pass(0)
		}
		check()
	}
}

// Each subscription of a client reports that its password was changed, and the new password works at once.
func TestChangedPasswordIsReported(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChangedPasswordIsReported)
}

func testChangedPasswordIsReported(t *testing.T) {
	r := startRenewals(t)
	set := func(password string) client.Option {
		must(r.admin.PutUser(r.ctx(), &perdurepb.PutUserRequest{Name: "app", Hash: passwords.Hash([]byte(password))}))
		return client.WithCredentials(client.Password("app", password))
	}
	old := r.connect(client.WithTLS(r.ours.client()), set("old password"))
	var subscriptions []*client.Subscription
	for range 30 {
		subscriptions = append(subscriptions, must(old.Subscribe(r.ctx(), "flights", client.Durable("delays"))))
	}
	next := set("new password")
	for _, s := range subscriptions {
		if _, err := s.Receive(r.ctx()); !errors.Is(err, client.ErrUnauthenticated) {
			t.Fatalf("a subscription ends with %v", err)
		}
	}
	// The client may forget the refusal meanwhile.
	if tries := strings.Count(r.log.String(), `user=app err="the user or the password is wrong"`); tries == 0 || tries > 5 {
		t.Errorf("the client has tried its old password %d times", tries)
	}
	must(r.connect(client.WithTLS(r.ours.client()), next, client.WithRetry(client.RetryNever)).Publisher(r.ctx(), "flights"))
}
