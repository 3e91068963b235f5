//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// A link works with TLS and users, and needs no user of its own. It finds the next leader of its destination
// after the present one is frozen, although the connection to that one stays open.
func TestSecuredLinkLeavesAFrozenLeader(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const password = "correct horse"
	f, k := harness.New(t, 3), newPKI(t)
	for _, n := range f.Nodes {
		k.issue(n)
		n.TLS, n.Flags = k.config(), k.flags(n)
	}
	f.StartAll()
	ctx, operator := within(t, 5*time.Minute), admin.New(f.Client(client.WithTLS(k.config())))
	if _, err := operator.AddUser(ctx, "admin", password); err != nil {
		t.Fatal(err)
	}
	definition := harness.Definition(harness.Cluster{Name: "shop", Servers: []string{"s1"}}, harness.Cluster{Name: "hq"}) + `
links: [{name: up, from: shop, to: hq}]
security:
  users:
    - {name: admin, allow: [{may: [publish, subscribe], endpoints: ['*']}, {may: [administer], clusters: ['*']}, {may: [write-realm]}]}
`
	if _, err := operator.ApplyRealm(ctx, []byte(definition), "realm.yaml"); err != nil {
		t.Fatal(err)
	}
	c := f.Client(client.WithTLS(k.config()), client.WithCredentials(client.Password("admin", password)), client.WithRetry(client.RetryForever))
	harness.Await(t, time.Minute, "s2 to lead the destination", func(ctx context.Context) error {
		_, err := admin.New(c).LeadCluster(ctx, "hq", "hq-2")
		return err
	})
	p, err := c.Publisher(ctx, "shop")
	s, err2 := c.Subscribe(ctx, "hq")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	var last message.ID
	cross := func(i int) error {
		if _, err := p.Publish(ctx, &message.Message{Body: []byte(strconv.Itoa(i))}); err != nil {
			return err
		}
		d, err := s.Receive(ctx)
		for err == nil && d.ID() <= last { // the next leader delivers it again
			d, err = s.Receive(ctx)
		}
		if last = d.ID(); err == nil && string(d.Body()) != strconv.Itoa(i) {
			return fmt.Errorf("received message %s, want %d", d.Body(), i)
		}
		return err
	}
	for i := range 6 {
		if i == 3 {
			f.Node("s2").Pause()
		}
		if err := cross(i); err != nil {
			t.Fatal(err)
		}
	}
}
