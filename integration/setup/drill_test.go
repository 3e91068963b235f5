//go:build integration

package setup

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
)

var restores = flag.Int("restores", 2, "how often TestRestoresUnderRunningPrograms loses all disks")

// drillRealm has a store for each protocol, and in each a durable that keeps all messages.
const drillRealm = `realm: shop
amqp: {vhosts: [{name: /, cluster: c}]}
clusters:
  - {name: a, stores: [{name: go, endpoint: true, durables: [{name: kept, type: shared}, {name: work, type: shared}]}]}
  - {name: b, stores: [{name: http, endpoint: true, durables: [{name: kept, type: shared}]}]}
  - {name: c}
security:
  users:
    - {name: shop, allow: [{may: [publish, subscribe, create-durables], endpoints: ['*']}]}
`

// The servers lose all disks, and start with their settings. The programs never stop. Only the backup has the password of their user.
func TestRestoresUnderRunningPrograms(t *testing.T) {
	o := newOperator(t, "PERDURE_CLIENT_USER=admin", "PERDURE_CLIENT_PASSWORD="+firstPassword)
	f, series := o.fleet, t.TempDir()
	f.Tolerate("the realm waits", "backup")
	f.ServeHTTP()
	f.ServeAMQP()
	for _, n := range f.Nodes {
		n.Flags = []string{"--setup-user", "admin", "--setup-password-file", file(t, firstPassword), "--setup-realm", file(t, drillRealm), "--backup-to", series}
	}
	f.StartAll()
	operator := f.Client(asAdmin(firstPassword))
	must(admin.New(operator).AddUser(t.Context(), "shop", laterPassword))

	p, shop := newPrograms(t), f.Client(client.WithCredentials(client.Password("shop", laterPassword)))
	p.repeat("go", p.inGo(shop, "go"))
	p.repeat("http", p.overHTTP(f.Nodes[1], "http"))
	p.repeat("declares", p.overAMQP(f.Nodes[2], "declared", true))
	p.repeat("publishes", p.overAMQP(f.Nodes[0], "orders", false))
	jobs := must(shop.Subscribe(p.ctx, "go", client.Durable("work")))
	p.repeat("worker", func(string) error {
		d, err := jobs.Receive(p.ctx)
		if err == nil {
			_ = d.Ack() // a message of the lost realm can no longer be acknowledged
		}
		return err
	})

	since, want := map[string][]string{}, map[string][]string{}
	for round := range *restores {
		p.awaitProgress()
		saved := p.ledger()
		harness.Await(t, time.Minute, "a backup", func(context.Context) error { // a scheduled one may be in its way
			out, err := o.try("backup", series, "--keep-last", "2")
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
		for _, n := range f.Nodes {
			n.Kill()
		}
		for _, n := range f.Nodes {
			n.Wipe()
		}
		harness.Pause(200 * time.Millisecond) // the programs record the last confirmations of the lost realm
		lost := p.ledger()
		f.StartAll()
		harness.Pause(time.Duration(round%3) * time.Second)
		o.run("restore", series)
		p.awaitProgress()

		now := p.ledger()
		for name, store := range map[string]string{"go": "go", "http": "http", "declares": "amqp", "publishes": "amqp"} {
			want[name] = append(want[name], saved[name][len(since[name]):]...)
			missing := lacking(bodiesIn(t.Context(), operator, store), slices.Concat(want[name], now[name][len(lost[name]):]))
			if missing != "" {
				t.Fatalf("after restore %d, %s is missing", round+1, missing)
			}
		}
		since = lost
	}
	p.end()
}
