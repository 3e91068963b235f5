//go:build integration

package tables

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/perduretest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const definition = `
realm: tables
clusters:
  - name: main
    services: [%s]
    stores:
      - {name: kept, retention: {time: 1h}}
      - {name: short, retention: {messages: 2, discard: oldest}}
      - {name: plain}
      - {name: keyed, maps: shared, durables: [{name: latest, type: map}]}
      - {name: maps, maps: independent, endpoint: true}
      - {name: kept-maps, maps: independent, retention: {time: 1h}, endpoint: true}
      - {name: short-maps, maps: independent, retention: {messages: 2, discard: oldest}, endpoint: true}
      - {name: work, durables: [{name: d, type: shared, max_deliveries: 1, dead_letter: kept}]}
endpoints:
  - {name: kept, store: kept, template: ftl.pubsub.template}
  - {name: short, store: short, template: ftl.pubsub.template}
  - {name: plain, store: plain, template: ftl.standard.template}
  - {name: keyed, store: keyed, template: ftl.pubsub.template}
  - {name: work, store: work}
`

// rig is a cluster with a client that uses one endpoint.
type rig struct {
	*testing.T
	ctx      context.Context
	cluster  *perduretest.Cluster
	c        *client.Client
	endpoint string
}

//lint:ignore house integration tests keep real sockets and real stalls
func newRig(t *testing.T, servers int, endpoint string) *rig {
	t.Parallel()
	services := []string{"{name: m1, server: s1}", "{name: m2, server: s2}", "{name: m3, server: s3}"}[:servers]
	cluster := perduretest.StartCluster(t, servers, perduretest.Realm(fmt.Sprintf(definition, strings.Join(services, ", "))))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return &rig{t, ctx, cluster, cluster.Connect(t), endpoint}
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// fails checks an error, and parts of its text.
func (r *rig) fails(err, want error, parts ...string) {
	r.Helper()
	if !errors.Is(err, want) {
		r.Fatalf("got %v, want %v", err, want)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			r.Errorf("%q does not contain %q", err, part)
		}
	}
}

// row returns the message for "KEY=VALUE".
func row(text string) *message.Message {
	k, v, _ := strings.Cut(text, "=")
	return (&message.Message{Body: []byte(v)}).SetString("k", k).SetString("v", v)
}

// publish publishes rows such as "a=1 b=2", and returns the last id.
func (r *rig) publish(rows string) (last message.ID) {
	r.Helper()
	for text := range strings.FieldsSeq(rows) {
		last = r.send(row(text))
	}
	return last
}

func (r *rig) send(m *message.Message) message.ID {
	r.Helper()
	p, err := r.c.Publisher(r.ctx, r.endpoint)
	r.check(err)
	defer p.Close(r.ctx)
	receipt, err := p.Publish(r.ctx, m)
	r.check(err)
	return receipt.ID
}

func (r *rig) try(opts ...client.TableOption) (*client.Table, error) {
	return r.c.Table(r.ctx, r.endpoint, append([]client.TableOption{client.Key("k")}, opts...)...)
}

// open opens a table that must recover some rows from a source.
func (r *rig) open(source, rows string, opts ...client.TableOption) *client.Table {
	r.Helper()
	table, err := r.try(opts...)
	r.check(err)
	if got := table.Status().Source; got != source {
		r.Fatalf("the source is %q, want %q", got, source)
	}
	r.watch(table.Query(r.ctx, ""))("begin " + rows + " end")
	return table
}

// watch returns a function that compares the next events with words such as "begin a=1 end -a".
func (r *rig) watch(query iter.Seq2[client.TableEvent, error]) func(want string) {
	next, stop := iter.Pull2(query)
	r.Cleanup(stop)
	return func(want string) {
		r.Helper()
		for word := range strings.FieldsSeq(want) {
			e, err, _ := next()
			r.check(err)
			got := string(e.Kind)
			switch e.Kind {
			case client.RowSet:
				m, err := e.Row.Message()
				r.check(err)
				got = e.Row.Key() + "=" + string(m.Body)
			case client.RowDeleted:
				got = "-" + e.Row.Key()
			}
			if got != word {
				r.Fatalf("got %s instead of %s in %q", got, word, want)
			}
		}
	}
}

func (r *rig) listen() net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	r.check(err)
	r.Cleanup(func() { l.Close() })
	return l
}

// serve answers queries until the test ends, and returns the address.
func (r *rig) serve(l net.Listener, source client.TableSource) string {
	var served sync.WaitGroup
	served.Go(func() {
		if err := client.ServeTable(r.Context(), l, source, nil); err != nil {
			r.Error(err)
		}
	})
	r.Cleanup(served.Wait)
	return l.Addr().String()
}

// patient keeps a busy machine from counting as a failed server.
var patient = client.TableSilence(time.Minute)

func (r *rig) remote(addresses ...string) *client.RemoteTable {
	remote, err := client.NewRemoteTable(strings.Join(addresses, ","), patient, client.WithRetry(client.RetryNever))
	r.check(err)
	return remote
}

// end returns the error with which a query ends.
func end(query iter.Seq2[client.TableEvent, error]) (err error) {
	for _, err = range query {
	}
	return err
}
