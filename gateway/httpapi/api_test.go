//go:build integration

package httpapi

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server"
)

// behindFollower starts three servers, of which s2 leads. It returns a visitor of s1.
func behindFollower(t *testing.T) ([]*node, visitor) {
	t.Helper()
	return ledByS2(t, start(t, 3, nil))
}

// behindOutsider is behindFollower with a fourth server, s4, which hosts no service and is not a core server.
// It comes first in the list, and has the visitor.
func behindOutsider(t *testing.T) ([]*node, visitor) {
	t.Helper()
	nodes := start(t, 4, func(c *server.Config) { c.Core, _, _ = strings.Cut(c.Core, ",s4=") })
	return ledByS2(t, slices.Concat(nodes[3:], nodes[:3]))
}

// ledByS2 applies the realm shop through the first server, and returns its visitor.
func ledByS2(t *testing.T, nodes []*node) ([]*node, visitor) {
	t.Helper()
	v := nodes[0].visit(nil)
	v.Do("GET /realm", nil).Has("revision", "0", "document", `""`)
	v.Do("GET /groups", nil).Has("groups", "[]")
	v.Do("POST /realm/apply", object{"document": shop(3), "expected_revision": 0}).Has("revision", "1")
	eventually(t, "the realm is healthy", func() bool { return v.Do("GET /health", nil).At("healthy") == "true" })
	eventually(t, "s2 leads", func() bool {
		return v.Ask("POST /clusters/main/lead", object{"service": "main-2"}).At("server") == `"s2"`
	})
	return nodes, v
}

// All requests go to a server that does not lead.
func TestFollowerAnswersEverything(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	useEveryRoute(t, behindFollower)
}

// All requests go to a server that hosts nothing.
func TestOutsiderAnswersEverything(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	useEveryRoute(t, behindOutsider)
}

// doorRoutes need a server with the door. TestAMQPTools and TestAMQPPolicies compare them with the OpenAPI document.
var doorRoutes = []string{
	"browseAMQPQueue", "publishAMQP", "moveAMQPMessages", "exportAMQPDefinitions", "deleteAMQPQueue",
	"listAMQPPolicies", "setAMQPPolicy", "deleteAMQPPolicy", "setAMQPQueueType",
}

// useEveryRoute asks the first of some servers. Each part has its own servers, and repeats the steps that it builds on.
func useEveryRoute(t *testing.T, behind func(*testing.T) ([]*node, visitor)) {
	type steps []func(*testing.T, visitor, *client.Client)
	unused := contract().Names()
	for _, part := range []struct {
		name    string
		steps   steps
		audited [][]string // the texts of lines in the audit logs
	}{
		{"messages", steps{testMessages}, nil},
		{"durables", steps{testMessages, testDurables}, [][]string{
			{`"address":"127.0.0.1:`, `"action":"Purge"`, "store orders", `"done"`},
			{`"action":"PurgeMessages"`, "messages 4,5,7 of durable kitchen of store orders", `"done"`},
		}},
		{"dead letters", steps{testDeadLetters}, nil},
		{"clients", steps{testClients}, nil},
		{"states", steps{testMessages, testStates}, nil},
		{"realm", steps{testDeadLetters, testRealm}, nil},
		{"links", steps{testLinks}, [][]string{{`"action":"PauseLink"`, "link up paused", `"done"`}}},
		{"amqp", steps{testAMQP}, nil},
		{"events", steps{testEvents}, nil},
		{"the rest", steps{testRest}, nil},
	} {
		t.Run(part.name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				nodes, v := behind(t)
				c := nodes[0].Connect(client.WithName("cook"))
				for _, step := range part.steps {
					step(t, v, c)
				}
				for _, texts := range part.audited {
					eventually(t, fmt.Sprint("the audit log has ", texts), func() bool { return audited(nodes, texts...) })
				}
				if audited(nodes, `"Stats"`) || audited(nodes, `"Events"`) || audited(nodes, `"Status"`) {
					t.Error("the audit log has polls")
				}
				unused = slices.DeleteFunc(slices.Clone(unused), func(name string) bool { _, ok := nodes[0].Served.Load(name); return ok })
			})
		})
	}
	for _, name := range unused {
		// A login needs users. The tests of security compare it with the document.
		if name != "logIn" && !slices.Contains(siteRoutes, name) && !slices.Contains(doorRoutes, name) {
			t.Errorf("no answer of %s was compared with the OpenAPI document; use the route in this test", name)
		}
	}
}

// The other servers stop one after the other.
func TestFollowerWithoutTheOthers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testFollowerWithoutTheOthers)
}

func testFollowerWithoutTheOthers(t *testing.T) {
	nodes, v := behindFollower(t)
	nodes[1].Kill()
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "during the election"}]}`)
	v.Do("GET /endpoints/orders/messages?text=election", nil).Has("messages.#", "1")
	v.Do("GET /health", nil).Has("healthy", "false", "attention.0", `"server s2 does not answer"`)

	nodes[2].Kill()
	eventually(t, "the cluster has no leader", func() bool { return v.Do("GET /health", nil).At("clusters.0.leader") == `""` })
	r := v.Ask("GET /stores/orders?timeout=100ms", nil).Has("error.outcome", `"not_done"`, "error.retryable", "true")
	if r.Status != http.StatusServiceUnavailable {
		t.Errorf("without a leader: %d %s", r.Status, r.Text)
	}
}

// serverCount returns the number of servers.
func serverCount(v visitor) string {
	if v.Do("GET /session", nil).TextAt("server") == "s4" {
		return "4"
	}
	return "3"
}

func testMessages(_ *testing.T, v visitor, _ *client.Client) {
	const messages = "/endpoints/orders/messages"
	v.Do("POST "+messages, `{"messages": [
		{"fields": {"id": 9007199254740993, "origin": "LAS"}, "headers": {"h": "v"}, "key": "k", "body": "größer"},
		{"fields": "{\"origin\":\"SFO\",\"rate\":1.0}", "body_base64": "/wAB"},
		{"body": "<b>Third</b>", "ttl": "1h"}]}`).Has("ids", `["1","2","3"]`, "confirmed", "true", "interested", "true")
	v.Do("GET "+messages+"?limit=2", nil).Has("next", `"3"`, "messages.#", "2", "messages.0.id", `"1"`, "messages.0.key", `"k"`,
		"messages.0.fields", `{"id":9007199254740993,"origin":"LAS"}`, "messages.0.headers", `{"h":"v"}`, "messages.0.body", `"größer"`,
		"messages.1.body", "null", "messages.1.body_base64", `"/wAB"`)
	v.Do("GET "+messages+"?from_id=3", nil).Has("next", "", "messages.#", "1", "messages.0.ttl", `"1h0m0s"`)
	v.Do("GET "+messages+"?newest_first=true&limit=2", nil).Has("next", `"1"`, "messages.0.id", `"3"`, "messages.1.id", `"2"`)
	v.Do("GET "+messages+"?newest_first=true&until_id=2&text=sfo", nil).Has("next", "", "messages.#", "1", "messages.0.id", `"2"`)
	v.Ask("GET "+messages+"?until_id=2", nil).Refused(400, "INVALID_ARGUMENT", "newest_first")
	v.Do("GET "+messages+"?max_body=3", nil).Has("messages.0.body", `"gr"`, "messages.0.truncated", "true", "messages.0.body_bytes", "8")
	v.Do("GET "+messages+"?fields=text&matcher="+url.QueryEscape(`{"origin":"SFO"}`), nil).
		Has("messages.#", "1", "messages.0.fields", `"{\"origin\":\"SFO\",\"rate\":1.0}"`)
	v.Do("GET "+messages+"?text=tHIRD", nil).Has("messages.#", "1", "messages.0.id", `"3"`)
	v.Do("GET "+messages+"?from_time=1h&durable=kitchen", nil).Has("messages.#", "3")
	v.Do("GET "+messages+"?from_time=2200-01-01T00:00:00Z", nil).Has("messages", "[]")
	v.Ask("GET "+messages+"?matcher=origin", nil).Refused(400, "INVALID_MATCHER", "")
	v.Ask("GET /endpoints/order/messages", nil).Refused(404, "NO_SUCH_ENDPOINT", "order")
	v.Ask("POST "+messages, `{"messages": [{"body": "valid"}, {"origin": "LAS"}]}`).Refused(400, "INVALID_ARGUMENT", "entry 2")
	large := object{"body": strings.Repeat("x", 513<<10)}
	v.Ask("POST "+messages, object{"messages": []any{large, large}}).Refused(413, "BATCH_TOO_LARGE", "")
	v.Do("GET /stores/orders", nil).Has("messages", "3", "last_id", `"3"`)

	// A message that was browsed can be published again.
	v.Do("POST "+messages, `{"messages": [`+v.Do("GET "+messages+"?fields=text", nil).At("messages.0")+`]}`)
	v.Do("GET "+messages+"?from_id=4", nil).Has("messages.0.fields.id", "9007199254740993")
	// JSON takes six bytes for each of these, so five messages fill a page.
	escaped := object{"body_base64": make([]byte, 140<<10)}
	v.Do("POST "+messages, object{"messages": slices.Repeat([]any{escaped}, 6)})
	v.Do("GET "+messages+"?from_id=5&max_body=1048576", nil).Has("messages.#", "5", "next", `"10"`)
	v.Do("GET /stats?durables=1&store=orders", nil).Has("clusters.0.stores.0.durables.0.pending", "10")
}

func testDurables(t *testing.T, v visitor, c *client.Client) {
	const durables = "/stores/orders/durables"
	for _, name := range []string{"..", "a/b %", "Zed", "/"} {
		must(c.Admin().EnsureDurable(t.Context(), "orders", name))
		v.Do("GET "+durables+"/_"+url.PathEscape(name), nil).Has("name", `"`+name+`"`, "dynamic", "true")
	}
	v.Do("GET "+durables+"?offset=2&limit=2", nil).Has("total", "5", "durables.#", "2", "durables.0.name", `"Zed"`)
	v.Do("GET "+durables+"?sort=-pending&limit=1", nil).Has("durables.0.name", `"kitchen"`, "durables.0.first_id", `"1"`)
	v.Do("GET "+durables+"?search=zE", nil).Has("total", "1")
	v.Do("GET "+durables+"?offset=99", nil).Has("durables", "[]")
	v.Do("GET /status?durables=false", nil).Has("clusters.0.stores.0.durables", "[]", "servers.#", serverCount(v))
	v.Do("GET /durables?sort=-oldest&limit=2", nil).Has("total", "5", "durables.#", "2", "durables.0.name", `"kitchen"`, "durables.0.store", `"orders"`,
		"durables.0.unread", "true", "durables.1.name", `".."`, "durables.1.unread", "false")
	v.Do("GET /durables?search=ORD&offset=4", nil).Has("total", "5", "durables.0.name", `"kitchen"`)
	v.Ask("GET /durables?sort=size", nil).Refused(400, "INVALID_ARGUMENT", "oldest")
	v.Do("GET /health", nil).Has("notices.#", "1", "notices.0.kind", `"no-subscriber"`, "notices.0.durable", `"kitchen"`, "notices.0.messages", "10")
	v.Do("GET "+durables+"/kitchen", nil).Has("rules", `{"dead_letter":"failed"}`)
	v.Do("GET "+durables+"/Zed", nil).Has("rules", "{}")
	const change = "POST /endpoints/orders/durables/Zed/change"
	v.Ask(change, `{"rules": {"backoff": ["soon"]}}`).Refused(400, "INVALID_ARGUMENT", "rules.backoff[0]")
	v.Do(change, `{"rules": {"message_limit": 1000000, "durable_ttl": "1h"}, "matcher": {"id": 1}}`).Has("matcher", `"{\"id\":1}"`, "rules.discard", `"refuse"`)
	v.Do("GET "+durables+"/Zed", nil).Has("rules", `{"discard":"refuse","message_limit":1000000}`, "own_rules.durable_ttl", `"1h0m0s"`)
	v.Do("DELETE "+durables+"/a%2Fb%20%25", nil)
	v.Ask("GET "+durables+"/a%2Fb%20%25", nil).Refused(404, "NO_SUCH_DURABLE", "")

	const kitchen = durables + "/kitchen"
	v.Do("POST "+kitchen+"/pause", nil)
	v.Do("GET "+kitchen, nil).Has("paused", "true")
	v.Do("POST "+kitchen+"/resume", nil)
	v.Do("POST "+kitchen+"/purge", `{"until_id": "4"}`).Has("messages", "4")
	v.Do("GET "+kitchen, nil).Has("paused", "false", "pending", "6")
	lineage := v.Do("GET /endpoints/orders/messages?durable=kitchen&free=true", nil).Has("messages.0.id", `"5"`).At("lineage")
	v.Ask("POST "+kitchen+"/messages/purge", `{"ids": ["5"], "lineage": "0000000000000001"}`).Refused(409, "EPOCH_CHANGED", "browse again")
	v.Do("POST "+kitchen+"/messages/purge", `{"ids": ["5", 6], "dry_run": true}`).Has("messages", "2", "lineage", lineage)
	v.Do("POST "+kitchen+"/messages/purge", `{"ids": ["4", "5", "7"], "lineage": `+lineage+`}`).Has("messages", "2")
	v.Do("GET "+kitchen, nil).Has("pending", "4", "first_id", `"6"`)
	v.Do("POST "+kitchen+"/rewind", `{"from_id": 2}`).Has("from_id", `"2"`)
	eventually(t, "the durable is rewound", func() bool { return v.Do("GET "+kitchen, nil).At("pending") == "9" })
	v.Ask("POST "+durables+"/Zed/rewind", `{"from_time": "2200-01-01T00:00:00Z"}`).Refused(400, "INVALID_ARGUMENT", "future")
	soon := time.Now().Add(30 * time.Second).Format(time.RFC3339)
	v.Do("POST "+durables+"/Zed/rewind", `{"from_time": "`+soon+`"}`).Has("from_id", "null")
	v.Do("POST /stores/orders/messages/purge", `{"ids": ["1", "10"]}`).Has("messages", "2")
	v.Do("POST /stores/orders/purge", nil).Has("messages", "8")
	v.Do("GET /stores", nil).Has("stores.#", "3", "warnings", "[]")
}

func testDeadLetters(t *testing.T, v visitor, c *client.Client) {
	const letters = "/stores/failed/dead-letters"
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"fields": {"id": 1}}, {"fields": {"id": 2}}, {"fields": {"id": 3}}]}`)
	s := must(c.Subscribe(t.Context(), "orders", client.Durable("kitchen")))
	for range 3 {
		if err := must(s.Receive(t.Context())).Reject("burnt"); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "there are three letters", func() bool { return v.Do("GET "+letters, nil).At("letters.#") == "3" })
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	v.Do("GET /health", nil).Has("notices.0.kind", `"dead-letters"`, "notices.0.store", `"failed"`, "notices.0.messages", "3")
	v.Do("GET /dead-letters", nil).Has("stores", `["failed","perdure.dead-letters.main"]`)
	v.Do("GET "+letters+"?from_id=2&limit=1", nil).
		Has("next", `"3"`, "letters.0.id", `"2"`, "letters.0.origin_id", `"2"`, "letters.0.reason", `"burnt"`, "letters.0.message.fields", `{"id":2}`)
	v.Do("POST "+letters+"/purge", `{"dry_run": true}`).Has("letters", "3", "until_id", `"3"`)
	v.Do("POST "+letters+"/redrive", `{"dry_run": true, "ids": [1]}`).Has("letters", "1")
	v.Do("POST "+letters+"/redrive", `{"matcher": {"id": 3}}`).Has("letters", "1")
	v.Do("GET /stores/orders/durables/kitchen", nil).Has("pending", "1")
	v.Do("POST "+letters+"/purge", `{"ids": ["1"]}`).Has("letters", "1")
	v.Do("GET "+letters, nil).Has("letters.#", "1", "letters.0.id", `"2"`)
}

func testClients(t *testing.T, v visitor, c *client.Client) {
	g := must(c.Group(t.Context(), "orders", "cooks", client.Descriptor("first")))
	must(c.Lock(t.Context(), "orders", "oven"))
	v.Do("GET /groups", nil).Has("total", "1", "groups.0.cluster", `"main"`, "groups.0.name", `"cooks"`, "groups.0.members.0.descriptor", `"first"`)
	if r := v.Do("GET /locks", nil).Has("locks.0.name", `"oven"`, "locks.0.members.0.client", `"cook"`); r.At("locks.0.token")[0] != '"' {
		t.Errorf("the token is not a string: %s", r.Text)
	}
	if err := g.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	must(c.Subscribe(t.Context(), "orders", client.Durable("Zed")))
	v.Do("GET /stores/orders/durables/Zed", nil).Has("subscribed.0.name", `"cook"`)
	id := v.Do("GET /clients", nil).Has("clients.0.name", `"cook"`, "warnings", "[]").TextAt("clients.0.id")
	if r := v.Do("POST /clients/"+id+"/disconnect", nil); r.At("streams") == "0" {
		t.Errorf("disconnect: %s", r.Text)
	}
	if err := c.Close(t.Context()); err != nil {
		t.Log(err) // it may not have connected again yet
	}
}

func testStates(t *testing.T, v visitor, _ *client.Client) {
	v.Do("POST /clusters/main/verify", nil).Has("whole", "true", "replicas.2.server", `"s3"`, "replicas.2.repaired", "0")
	v.Ask("POST /clusters/main/save", nil).Refused(409, "NOT_SUSPENDED", "")
	v.Do("POST /clusters/main/suspend", nil)
	v.Do("GET /status", nil).Has("clusters.0.suspended", "true")
	if r := v.Do("POST /clusters/main/save", `{"service": "main-3"}`).Has("files.0.server", `"s3"`); len(r.TextAt("files.0.sha256")) != 64 {
		t.Errorf("save: %s", r.Text)
	}
	v.Do("POST /clusters/main/resume", nil)
	v.Ask("POST /clusters/mian/resume", nil).Refused(404, "NO_SUCH_CLUSTER", "mian")

	made := v.Do("POST /backups", `{"name": "nightly"}`).Has("server", v.Do("GET /session", nil).At("server"), "manifest.clusters.0.name", `"main"`)
	if err := must(backup.Read(must(strconv.Unquote(made.At("directory"))))).Verify(t.Context()); err != nil {
		t.Error(err)
	}
	v.Ask("POST /backups", `{"name": "nightly"}`).Refused(409, "OCCUPIED", "nightly")
	v.Ask("POST /backups", `{"name": "../up"}`).Refused(400, "INVALID_NAME", "")
	v.Do("GET /backups/schedule", nil).Has("running", "false")
	v.Do("GET /backups", nil).Has("backups.#", "1", "backups.0.name", `"nightly"`)
	manifest := filepath.Join(made.TextAt("directory"), "manifest.json")
	must(0, os.WriteFile(manifest, append([]byte(`{"realm_doubt": "no majority",`), must(os.ReadFile(manifest))[1:]...), 0o600))
	v.Do("GET /backups", nil).Has("backups.0.gaps.#", "1")
}

func testRealm(t *testing.T, v visitor, _ *client.Client) {
	wrong := object{"document": strings.Replace(shop(3), "type: shared", "type: shard", 1)}
	v.Do("POST /realm/validate", wrong).Has("valid", "false", "problems.0.line", "8", "problems.0.column", "42")
	v.Ask("POST /realm/apply", wrong).Refused(400, "REALM_INVALID", "").Has("error.problems.0.line", "8")
	v.Do("POST /realm/validate", object{"document": shop(3)}).Has("valid", "true")

	emptied := shop(3)[:strings.Index(shop(3), "    stores:")] + "    stores: [{name: other}]\n"
	if r := v.Do("POST /realm/plan", object{"document": emptied}).Has("revision", "1"); !strings.Contains(r.Text, `"destroys":true`) {
		t.Errorf("the plan deletes nothing: %s", r.Text)
	}
	if r := v.Ask("POST /realm/apply", object{"document": emptied}).Refused(409, "WOULD_DELETE", ""); r.At("error.deletes.0") == "" {
		t.Errorf("the error does not list the deletions: %s", r.Text)
	}
	v.Ask("POST /realm/apply", object{"document": emptied, "allow_delete": true, "expected_revision": 7}).Refused(409, "REVISION_CONFLICT", "")

	// A file as an editor on Windows saves it, without the store of the dead letters.
	lean := strings.NewReplacer(", dead_letter: failed", "", "      - name: failed\n", "", "\n", "\r\n").Replace(shop(3))
	v.With("Content-Type", "application/yaml").Do("POST /realm/apply?allow_delete=true&expected_revision=1&file=lean.yaml", "\ufeff"+lean).Has("revision", "2")
	v.Do("GET /realm/revisions", nil).Has("revisions.#", "2", "revisions.0.file", `"lean.yaml"`)
	_, stored, err := realm.Site{SafeDefaults: true}.Read("", []byte(shop(3)))
	if err != nil {
		t.Fatal(err)
	}
	v.Do("GET /realm/revisions/1", nil).Has("document", fmt.Sprintf("%q", stored))
	v.Do("GET /realm", nil).Has("revision", "2")

	v.Ask("DELETE /servers/s2", nil).Refused(400, "INVALID_ARGUMENT", "server s2 is a core server")
	v.Do("DELETE /servers/s9?owner=ann", nil).Has("server", `"s9"`, "removed", "false")
}

func testLinks(t *testing.T, v visitor, _ *client.Client) {
	v.Do("GET /links", nil).Has("links", "[]", "total", "0")
	linked := strings.NewReplacer(", dead_letter: failed", "", "name: failed", "name: copy\n      - name: archive").Replace(shop(3))
	linked += "links: [{name: up, from: orders, to: [copy, archive], message_limit: 100}]\n"
	v.Do("POST /realm/apply", object{"document": linked, "allow_delete": true})
	v.Ask("POST /links/down/pause", nil).Refused(404, "NO_SUCH_LINK", "down")
	eventually(t, "the source knows of the pause", func() bool { return v.Do("POST /links/up/pause", nil).At("warnings") == "[]" })
	eventually(t, "the list shows the pause", func() bool { return v.Do("GET /links?search=PAUSED", nil).At("total") == "2" })
	v.Do("GET /links?search=cop", nil).Has("total", "1", "links.0.to", `"copy"`)
	v.Do("POST /links/up/resume", nil)
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "for both"}]}`)
	eventually(t, "the message has crossed", func() bool { return v.Do("GET /links", nil).At("links.0.forwarded") == "1" })
	v.Do("GET /links?sort=-name&limit=1", nil).Has("total", "2", "links.#", "1", "links.0.to", `"copy"`)
}

func testEvents(t *testing.T, v visitor, _ *client.Client) {
	first := v.Do("GET /events?kinds=leader&cluster=main", nil).Has("unreachable", "[]")
	if !strings.Contains(first.Text, `"leader-elected"`) {
		t.Errorf("no election: %s", first.Text)
	}
	if later := v.Do("GET /events?kinds=leader&cluster=main&after="+first.TextAt("next"), nil); later.At("events.0") == first.At("events.0") {
		t.Errorf("the same event again: %s", later.Text)
	}
	const debug = `"component":"raft","level":"debug"`
	v.Do("POST /log-levels", `{"levels": "raft=debug", "for": "5m", "server": "s3"}`).Has("servers.#", "1")
	if r := v.Do("GET /log-levels", nil).Has("servers.#", serverCount(v)); strings.Count(r.Text, debug) != 1 {
		t.Errorf("levels: %s", r.Text)
	}
	if r := v.Do("POST /log-levels", `{"reset": true}`); strings.Contains(r.Text, debug) {
		t.Errorf("levels after the reset: %s", r.Text)
	}
}

func testRest(_ *testing.T, v visitor, _ *client.Client) {
	v.Do("GET /profile?kind=goroutine", nil)
	v.Do("GET /session", nil).Has("secured", "false")
	v.Do("DELETE /session", nil)
	v.Raw("GET "+prefix+"/openapi.json", nil).Has("openapi", `"3.1.0"`)
	v.Do("GET /history?store=orders", nil).Has("step", "10000000000")
	v.Do("POST /realm/upgrade", nil).Has("raised.#", "2")
	v.Do("GET /endpoints", nil).Has("endpoints.0.durables.0.name", `"kitchen"`)
	v.Do("GET /users", nil).Has("secured", "false", "users", "[]")
}

// single returns a server with the realm shop.
func single(t *testing.T, document string) (*node, visitor) {
	t.Helper()
	n := start(t, 1, nil)[0]
	v := n.visit(nil)
	v.Do("POST /realm/apply", object{"document": document})
	return n, v
}

// suspending begins a suspension that waits for a delivery, and reads its first line.
func suspending(t *testing.T) (*node, client.Delivery, *bufio.Reader) {
	t.Helper()
	n, v := single(t, strings.Replace(shop(1), "    stores:", "    suspend_grace: 5m\n    stores:", 1))
	v.Do("POST /endpoints/orders/messages", `{"messages": [{"body": "held"}]}`)
	held := must(must(n.Connect().Subscribe(t.Context(), "orders", client.Durable("kitchen"))).Receive(t.Context()))
	answer, err := v.Open(v.With("Accept", linesType).Prepare("POST "+prefix+"/clusters/main/suspend", nil))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = answer.Body.Close() }) // it was only read
	lines := bufio.NewReader(answer.Body)
	if first := must(lines.ReadString('\n')); first != `{"progress":{}}`+"\n" {
		t.Fatalf("the first line is %s", first)
	}
	eventually(t, "the cluster is suspended", func() bool { return v.Do("GET /status", nil).At("clusters.0.suspended") == "true" })
	return n, held, lines
}

func TestLongActionReportsProgress(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLongActionReportsProgress)
}

func testLongActionReportsProgress(t *testing.T) {
	_, held, lines := suspending(t)
	if err := held.Ack(); err != nil {
		t.Fatal(err)
	}
	if rest := string(must(io.ReadAll(lines))); !strings.HasSuffix(rest, `{"result":{"recalled":0}}`+"\n") {
		t.Errorf("the answer ends with %s", rest)
	}
}

// A server that stops during a change must not say that the change was not made.
func TestStopDuringChangeIsUnknown(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStopDuringChangeIsUnknown)
}

func testStopDuringChangeIsUnknown(t *testing.T) {
	n, _, lines := suspending(t)
	n.Kill()
	rest, err := io.ReadAll(lines)
	if err == nil && !strings.Contains(string(rest), `"outcome":"unknown"`) {
		t.Errorf("the answer ends with %s", rest)
	}
}

func TestSaveWritesEachStorageClass(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSaveWritesEachStorageClass)
}

func testSaveWritesEachStorageClass(t *testing.T) {
	_, v := single(t, strings.Replace(shop(1), "      - name: failed\n", "      - name: failed\n      - {name: quotes, durability: memory}\n", 1))
	v.Do("POST /clusters/main/save", `{"online": true}`).Has("files.#", "2", "files.1.cluster", `"main/memory"`)
	v.Do("POST /clusters/main/save", `{"online": true, "stores": ["quotes"]}`).Has("files.#", "1", "files.0.cluster", `"main/memory"`)
	v.Ask("POST /clusters/main/save", `{"online": true, "stores": ["quotes", "none"]}`).Refused(404, "NO_SUCH_STORE", "none")
}

func TestFailedBackupLeavesNothing(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testFailedBackupLeavesNothing)
}

func testFailedBackupLeavesNothing(t *testing.T) {
	n := start(t, 1, nil)[0]
	if err := os.MkdirAll(filepath.Join(n.api.backupsDir(), unfinished, "of a killed server"), 0o700); err != nil {
		t.Fatal(err)
	}
	n.visit(nil).Ask("POST /backups", nil).Refused(400, "INVALID_ARGUMENT", "no realm definition")
	if left := must(os.ReadDir(n.api.backupsDir())); len(left) > 0 {
		t.Errorf("it left %v", left)
	}
}
