package watermill_test

import (
	"context"
	"flag"
	"net/http"
	"strings"
	"testing"

	wmmessage "github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/perduretest"
)

var whole = flag.Bool("whole", false, "the tests over HTTP have Watermill's usual sizes instead of its short ones, and restart the server")

// suiteOverHTTP runs Watermill's tests through overHTTP. topic describes the endpoints that they create.
//
//lint:ignore house Watermill's suite calls t.Run, which a bubble forbids
func suiteOverHTTP(t *testing.T, features tests.Features, topic client.Endpoint, key func(*wmmessage.Message) string) {
	servers := perduretest.Start(t, perduretest.Realm(realmText), perduretest.HTTP())
	if features.ForceShort = !*whole; *whole && !raceDetector {
		features.RestartServiceCommand = restarter(t, servers)
	}
	admin, err := client.Connect(t.Context(), servers.Addresses())
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		_ = admin.Close(context.Background()) // it has nothing to flush
	})
	open := func(t *testing.T, group string) *overHTTP {
		h := &overHTTP{client: &http.Client{Transport: transport}, url: servers.URLs()[0], group: group, key: key, report: func(err error) { t.Error(err) }}
		h.ctx, h.stop = context.WithCancel(context.Background())
		h.create = func(name string) error {
			e := topic
			e.Name, e.Cluster = name, "main"
			_, err := admin.Admin().EnsureEndpoint(t.Context(), e)
			return err
		}
		t.Cleanup(func() { _ = h.Close() }) // the suite leaves some open
		return h
	}
	in := func(t *testing.T, group string) (wmmessage.Publisher, wmmessage.Subscriber) {
		if strings.Contains(t.Name(), "/TestReconnect/") {
			return publishFirst(t, open(t, group), open(t, group))
		}
		return open(t, group), open(t, group)
	}
	tests.TestPubSub(t, features, func(t *testing.T) (wmmessage.Publisher, wmmessage.Subscriber) { return in(t, "group") }, in)
}

// As TestDefault.
func TestDefaultOverHTTP(t *testing.T) {
	suiteOverHTTP(t, tests.Features{ConsumerGroups: true, Persistent: true}, client.Endpoint{}, nil)
}

// As TestKeyOrdered.
func TestKeyOrderedOverHTTP(t *testing.T) {
	topic := client.Endpoint{Definition: keyOrderedStore, Templates: []string{"by key"}}
	suiteOverHTTP(t, tests.Features{ConsumerGroups: true, Persistent: true, GuaranteedOrder: true}, topic, orderKey)
}
