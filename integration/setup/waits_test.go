//go:build integration

package setup

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/client/backup/backups"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// refusesPrograms checks each protocol of the first server. The user shop exists only in the lost realm.
func (r *rig) refusesPrograms() {
	r.t.Helper()
	for _, login := range []client.Option{asAdmin(firstPassword), client.WithCredentials(client.Password("shop", laterPassword))} {
		c := r.connect(0, login, client.WithRetry(time.Second))
		for _, endpoint := range []string{"default", "of-the-lost-realm"} {
			_, published := c.Publish(r.t.Context(), endpoint, &message.Message{})
			_, subscribed := c.Subscribe(r.t.Context(), endpoint, client.Durable("d"))
			for _, err := range []error{published, subscribed} {
				expect(r.t, err, "takes the place of another")
			}
		}
	}
	browser := r.browser("127.0.0.1", r.servers[0].Config.ListenHTTP)
	expect(r.t, answer(browser.Post("http://localhost/v1/endpoints/default/messages", "application/json", strings.NewReader("{}"))), "503")
	socket := must(r.network.Host("test").Dial(r.t.Context(), r.servers[0].Config.ListenAMQP))
	defer socket.Close()
	_, err := amqp.Open(socket, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "shop"}}, Vhost: "/", Locale: "en_US"})
	expect(r.t, err, "(320)")
}

// beginsEmpty follows the advice of the status.
func (r *rig) beginsEmpty() {
	r.t.Helper()
	ctx, c := r.t.Context(), r.connect(0, asAdmin(firstPassword))
	expect(r.t, must(c.Admin().Status(ctx)).Problems, ", run perdure realm edit, and delete the last line")
	document := bytes.TrimSpace(must(admin.New(c).GetRealm(ctx, 0)).Document)
	must(c.Admin().ApplyRealm(ctx, document[:bytes.LastIndexByte(document, '\n')], "edited"))
	must(c.Publish(ctx, "default", &message.Message{}))
}

func TestASetupThatFindsBackupsServesNoProgram(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, series, lost := t.Context(), t.TempDir(), newRig(t, 1)
		must(must(backups.Open(series, nil)).Add(ctx, lost.start().connect(0, asAdmin(firstPassword)), 1))
		r := newRig(t, 1)
		r.servers[0].Config.BackupTo = series
		r.start().refusesPrograms()

		check(r.servers[0].Close(ctx))
		r.servers[0].Config.BackupTo = ""
		r.start().refusesPrograms()
		c := r.connect(0, asAdmin(firstPassword))
		definition := must(realm.Parse("the realm", must(admin.New(c).GetRealm(ctx, 0)).Document))
		if exported := must(amqptool.Export(ctx, c, definition, "")); len(exported.Queues) != queues {
			t.Errorf("the export has %d queues", len(exported.Queues))
		}
		r.beginsEmpty()
	})
}

func TestAPlaceThatCannotBeReadDoesNotStopTheSetup(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		r := newRig(t, 1)
		r.servers[0].Config.BackupTo = file(t, "no directory")
		must(r.start().connect(0, asAdmin(firstPassword)).Publish(t.Context(), "default", &message.Message{}))
	})
}

// The primary of a pair loses its disk, and sets a second realm up while the standby cannot reach it.
func TestASetupThatAnotherRealmClaimsServesNoProgram(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		ctx, r := t.Context(), newRig(t, 2)
		for i := range r.servers {
			r.servers[i].Config.Core, r.servers[i].Config.SetupDefinitions = "s1="+r.servers[0].Config.ListenPeer, ""
		}
		c := r.start().connect(0, asAdmin(firstPassword))
		present := string(must(admin.New(c).GetRealm(ctx, 0)).Document)
		pair := "realm: perdure\nsites: [{name: east, servers: [s1]}, {name: west, servers: [s2]}]\n" +
			"clusters: [{name: main, sites: [east, west], standby: sync}]\n" + present[strings.Index(present, "security:"):]
		must(c.Admin().ApplyRealm(ctx, []byte(pair), "pair.yaml"))
		time.Sleep(5 * time.Second)
		if !must(admin.New(c).Diagnose(ctx))[0].Report.GetSetsUp() {
			t.Error("doctor does not learn of the settings of the setup")
		}
		check(r.servers[0].Close(ctx))
		check(os.RemoveAll(r.servers[0].Config.Data))
		r.network.Set(testnet.Between("s1", "s2"), testnet.Link{Cut: true})
		check(r.open(0))
		await(t, "a ready server", r.servers[0].Ready)
		p := must(r.connect(0, asAdmin(firstPassword)).Publisher(ctx, "default"))
		must(p.Publish(ctx, &message.Message{}))
		login := []amqp.Authentication{&amqp.PlainAuth{Username: "admin", Password: firstPassword}}
		conn := must(amqp.Open(must(r.network.Host("test").Dial(ctx, r.servers[0].Config.ListenAMQP)), amqp.Config{SASL: login, Vhost: "/", Locale: "en_US"}))
		defer conn.Close()

		r.network.Set(testnet.Between("s1", "s2"), testnet.Link{})
		time.Sleep(30 * time.Second)
		check(r.servers[1].Close(ctx))
		time.Sleep(2 * time.Minute) // the server forgets the calls, but the realm does not
		waiting, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := p.Publish(waiting, &message.Message{})
		if err == nil || !conn.IsClosed() {
			t.Error("an open stream or connection still works")
		}
		r.refusesPrograms()
		r.beginsEmpty()
	})
}

// The restore stops after its definition, and then after it has resumed one cluster.
func TestAnUnfinishedRestoreShowsNoEmptyStoreAndContinues(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		const definition = "realm: shop\nclusters:\n  - {name: a, stores: [{name: a, endpoint: true, durables: [{name: values, type: map}]}]}\n" +
			"  - {name: b, stores: [{name: b, endpoint: true}]}\n"
		ctx, dir := t.Context(), filepath.Join(t.TempDir(), "backup")
		empty := func() *client.Client {
			r := newRig(t, 1)
			c := &r.servers[0].Config
			c.SetupUser, c.SetupPasswordFile, c.SetupDefinitions = "", "", ""
			return r.start().connect(0, client.WithRetry(time.Second))
		}
		lost := empty()
		must(lost.Admin().ApplyRealm(ctx, []byte(definition), "realm.yaml"))
		must(must(lost.Map(ctx, "a", "values")).Put(ctx, "tin", []byte("7")))
		must(backup.Create(ctx, lost, dir))

		c := empty()
		must(c.Admin().ApplyRealm(ctx, must(admin.New(lost).GetRealm(ctx, 0)).Document, firstrealm.Restored))
		values, err := c.Map(ctx, "a", "values")
		if err == nil {
			_, err = values.Get(ctx, "tin")
		}
		expect(t, err, "is being restored")
		for _, cluster := range []string{"a", "b"} {
			expect(t, must(harness.ClusterIn(must(c.Admin().Status(ctx)), cluster)).Suspended, "true")
		}

		must(must(backup.Read(dir)).Restore(ctx, c))
		must(admin.New(c).SuspendCluster(ctx, "b"))
		must(must(c.Map(ctx, "a", "values")).Put(ctx, "lead", []byte("1")))
		expect(t, must(must(backup.Read(dir)).Restore(ctx, c)), "[a b]")
		expect(t, must(must(c.Map(ctx, "a", "values")).Len(ctx)), "2")
	})
}
