package perduretest_test

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/perduretest"
)

// A definition without services fits any number of servers, and follows no later change of the core servers.
func TestShortDefinition(t *testing.T) {
	t.Parallel()
	const definition = "realm: shop\nclusters: [{name: main, profile: fast, stores: [{name: orders, endpoint: true}]}]\n"
	cluster := perduretest.StartCluster(t, 3, perduretest.Realm(definition))
	c := cluster.Connect(t)
	s := subscribe(t, c, "orders", client.Durable("kitchen"))
	publish(t, publisher(t, c, "orders"), "one pizza")
	receive(t, s, "one pizza")

	if _, err := admin.New(c).ChangeCoreServers(limited(t), []string{"s2"}); err != nil {
		t.Fatal(err)
	}
	plan, err := c.Admin().ApplyRealm(limited(t), []byte(definition), "realm")
	if err != nil || plan.Revision != 1 {
		t.Fatalf("applied again: %+v, %v", plan, err)
	}
	stored, err := admin.New(c).GetRealm(limited(t), 0)
	if err != nil || !strings.Contains(string(stored.Document), "{name: main-3, server: s3}") {
		t.Errorf("%+v, %v", stored, err)
	}
}
