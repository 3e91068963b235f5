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

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/internal/testtier"
)

// All requests go to a server that does not lead. In the end, the other servers stop one after the other.
func TestFollowerAnswersEverything(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	nodes := start(t, 3, nil)
	v := nodes[0].visit(t, nil)
	v.do("GET /realm", nil).has("revision", "0", "document", `""`)
	v.do("GET /groups", nil).has("groups", "[]")
	v.do("POST /realm/apply", object{"document": shop(3), "expected_revision": 0}).has("revision", "1")
	eventually(t, "the realm is healthy", func() bool { return v.do("GET /health", nil).at("healthy") == "true" })
	eventually(t, "s2 leads", func() bool {
		return v.ask("POST /clusters/main/lead", object{"service": "main-2"}).at("server") == `"s2"`
	})
	c := nodes[0].connect(client.WithName("cook"))
	for _, part := range []struct {
		name string
		run  func(*testing.T, visitor, *client.Client)
	}{
		{"messages", testMessages}, {"durables", testDurables}, {"dead letters", testDeadLetters}, {"clients", testClients},
		{"states", testStates}, {"realm", testRealm}, {"links", testLinks}, {"events", testEvents}, {"the rest", testRest},
	} {
		t.Run(part.name, func(t *testing.T) { part.run(t, nodes[0].visit(t, nil), c) })
	}
	for _, name := range contract().Names() {
		// A login needs users. The tests of security compare it with the document.
		if _, ok := nodes[0].served.Load(name); !ok && name != "logIn" && !slices.Contains(siteRoutes, name) {
			t.Errorf("no answer of %s was compared with the OpenAPI document; use the route in this test", name)
		}
	}
	eventually(t, "the audit log has the purge", func() bool {
		return audited(nodes, `"address":"127.0.0.1:`, `"action":"Purge"`, "store orders", `"done"`)
	})
	eventually(t, "the audit log has the ids", func() bool {
		return audited(nodes, `"action":"PurgeMessages"`, "messages 4,5,7 of durable kitchen of store orders", `"done"`)
	})
	eventually(t, "the audit log has the pause", func() bool { return audited(nodes, `"action":"PauseLink"`, "link up paused", `"done"`) })
	if audited(nodes, `"Stats"`) || audited(nodes, `"Events"`) || audited(nodes, `"Status"`) {
		t.Error("the audit log has polls")
	}

	nodes[1].kill()
	v.do("POST /endpoints/orders/messages", `{"messages": [{"body": "during the election"}]}`)
	v.do("GET /endpoints/orders/messages?text=election", nil).has("messages.#", "1")
	v.do("GET /health", nil).has("healthy", "false", "attention.0", `"server s2 does not answer"`)

	nodes[2].kill()
	eventually(t, "the cluster has no leader", func() bool { return v.do("GET /health", nil).at("clusters.0.leader") == `""` })
	r := v.ask("GET /stores/orders?timeout=100ms", nil).has("error.outcome", `"not_done"`, "error.retryable", "true")
	if r.status != http.StatusServiceUnavailable {
		t.Errorf("without a leader: %d %s", r.status, r.text)
	}
}

func testMessages(_ *testing.T, v visitor, _ *client.Client) {
	const messages = "/endpoints/orders/messages"
	v.do("POST "+messages, `{"messages": [
		{"fields": {"id": 9007199254740993, "origin": "LAS"}, "headers": {"h": "v"}, "key": "k", "body": "größer"},
		{"fields": "{\"origin\":\"SFO\",\"rate\":1.0}", "body_base64": "/wAB"},
		{"body": "<b>Third</b>", "ttl": "1h"}]}`).has("ids", `["1","2","3"]`, "confirmed", "true", "interested", "true")
	v.do("GET "+messages+"?limit=2", nil).has("next", `"3"`, "messages.#", "2", "messages.0.id", `"1"`, "messages.0.key", `"k"`,
		"messages.0.fields", `{"id":9007199254740993,"origin":"LAS"}`, "messages.0.headers", `{"h":"v"}`, "messages.0.body", `"größer"`,
		"messages.1.body", "null", "messages.1.body_base64", `"/wAB"`)
	v.do("GET "+messages+"?from_id=3", nil).has("next", "", "messages.#", "1", "messages.0.ttl", `"1h0m0s"`)
	v.do("GET "+messages+"?newest_first=true&limit=2", nil).has("next", `"1"`, "messages.0.id", `"3"`, "messages.1.id", `"2"`)
	v.do("GET "+messages+"?newest_first=true&until_id=2&text=sfo", nil).has("next", "", "messages.#", "1", "messages.0.id", `"2"`)
	v.ask("GET "+messages+"?until_id=2", nil).refused(400, "INVALID_ARGUMENT", "newest_first")
	v.do("GET "+messages+"?max_body=3", nil).has("messages.0.body", `"gr"`, "messages.0.truncated", "true", "messages.0.body_bytes", "8")
	v.do("GET "+messages+"?fields=text&matcher="+url.QueryEscape(`{"origin":"SFO"}`), nil).
		has("messages.#", "1", "messages.0.fields", `"{\"origin\":\"SFO\",\"rate\":1.0}"`)
	v.do("GET "+messages+"?text=tHIRD", nil).has("messages.#", "1", "messages.0.id", `"3"`)
	v.do("GET "+messages+"?from_time=1h&durable=kitchen", nil).has("messages.#", "3")
	v.do("GET "+messages+"?from_time=2200-01-01", nil).has("messages", "[]")
	v.ask("GET "+messages+"?matcher=origin", nil).refused(400, "INVALID_MATCHER", "")
	v.ask("GET /endpoints/order/messages", nil).refused(404, "NO_SUCH_ENDPOINT", "order")
	v.ask("POST "+messages, `{"messages": [{"body": "valid"}, {"origin": "LAS"}]}`).refused(400, "INVALID_ARGUMENT", "entry 2")
	large := object{"body": strings.Repeat("x", 513<<10)}
	v.ask("POST "+messages, object{"messages": []any{large, large}}).refused(413, "BATCH_TOO_LARGE", "")
	v.do("GET /stores/orders", nil).has("messages", "3", "last_id", `"3"`)

	// A message that was browsed can be published again.
	v.do("POST "+messages, `{"messages": [`+v.do("GET "+messages+"?fields=text", nil).at("messages.0")+`]}`)
	v.do("GET "+messages+"?from_id=4", nil).has("messages.0.fields.id", "9007199254740993")
	// JSON takes six bytes for each of these, so five messages fill a page.
	escaped := object{"body_base64": make([]byte, 140<<10)}
	v.do("POST "+messages, object{"messages": slices.Repeat([]any{escaped}, 6)})
	v.do("GET "+messages+"?from_id=5&max_body=1048576", nil).has("messages.#", "5", "next", `"10"`)
	v.do("GET /stats?durables=1&store=orders", nil).has("clusters.0.stores.0.durables.0.pending", "10")
}

func testDurables(t *testing.T, v visitor, c *client.Client) {
	const durables = "/stores/orders/durables"
	for _, name := range []string{"..", "a/b %", "Zed", "/"} {
		must(c.Admin().EnsureDurable(t.Context(), "orders", name))
		v.do("GET "+durables+"/_"+url.PathEscape(name), nil).has("name", `"`+name+`"`, "dynamic", "true")
	}
	v.do("GET "+durables+"?offset=2&limit=2", nil).has("total", "5", "durables.#", "2", "durables.0.name", `"Zed"`)
	v.do("GET "+durables+"?sort=-pending&limit=1", nil).has("durables.0.name", `"kitchen"`, "durables.0.first_id", `"1"`)
	v.do("GET "+durables+"?search=zE", nil).has("total", "1")
	v.do("GET "+durables+"?offset=99", nil).has("durables", "[]")
	v.do("GET /status?durables=false", nil).has("clusters.0.stores.0.durables", "[]", "servers.#", "3")
	v.do("GET /durables?sort=-oldest&limit=2", nil).has("total", "5", "durables.#", "2", "durables.0.name", `"kitchen"`, "durables.0.store", `"orders"`,
		"durables.0.unread", "true", "durables.1.name", `".."`, "durables.1.unread", "false")
	v.do("GET /durables?search=ORD&offset=4", nil).has("total", "5", "durables.0.name", `"kitchen"`)
	v.ask("GET /durables?sort=size", nil).refused(400, "INVALID_ARGUMENT", "oldest")
	v.do("GET /health", nil).has("notices.#", "1", "notices.0.kind", `"no-subscriber"`, "notices.0.durable", `"kitchen"`, "notices.0.messages", "10")
	v.do("GET "+durables+"/kitchen", nil).has("rules", `{"dead_letter":"failed"}`)
	v.do("GET "+durables+"/Zed", nil).has("rules", "{}")
	v.do("DELETE "+durables+"/a%2Fb%20%25", nil)
	v.ask("GET "+durables+"/a%2Fb%20%25", nil).refused(404, "NO_SUCH_DURABLE", "")

	const kitchen = durables + "/kitchen"
	v.do("POST "+kitchen+"/pause", nil)
	v.do("GET "+kitchen, nil).has("paused", "true")
	v.do("POST "+kitchen+"/resume", nil)
	v.do("POST "+kitchen+"/purge", `{"until_id": "4"}`).has("messages", "4")
	v.do("GET "+kitchen, nil).has("paused", "false", "pending", "6")
	lineage := v.do("GET /endpoints/orders/messages?durable=kitchen&free=true", nil).has("messages.0.id", `"5"`).at("lineage")
	v.ask("POST "+kitchen+"/messages/purge", `{"ids": ["5"], "lineage": "0000000000000001"}`).refused(409, "EPOCH_CHANGED", "browse again")
	v.do("POST "+kitchen+"/messages/purge", `{"ids": ["5", 6], "dry_run": true}`).has("messages", "2", "lineage", lineage)
	v.do("POST "+kitchen+"/messages/purge", `{"ids": ["4", "5", "7"], "lineage": `+lineage+`}`).has("messages", "2")
	v.do("GET "+kitchen, nil).has("pending", "4", "first_id", `"6"`)
	v.do("POST "+kitchen+"/rewind", `{"from_id": 2}`).has("from_id", `"2"`)
	eventually(t, "the durable is rewound", func() bool { return v.do("GET "+kitchen, nil).at("pending") == "9" })
	v.do("POST "+durables+"/Zed/rewind", `{"from_time": "2200-01-01T00:00:00Z"}`).has("from_id", "null")
	v.do("POST /stores/orders/purge", nil).has("messages", "10")
	v.do("GET /stores", nil).has("stores.#", "2", "warnings", "[]")
}

func testDeadLetters(t *testing.T, v visitor, c *client.Client) {
	const letters = "/stores/failed/dead-letters"
	v.do("POST /endpoints/orders/messages", `{"messages": [{"fields": {"id": 1}}, {"fields": {"id": 2}}, {"fields": {"id": 3}}]}`)
	s := must(c.Subscribe(t.Context(), "orders", client.Durable("kitchen")))
	for range 3 {
		if err := must(s.Receive(t.Context())).Reject("burnt"); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "there are three letters", func() bool { return v.do("GET "+letters, nil).at("letters.#") == "3" })
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	v.do("GET /health", nil).has("notices.0.kind", `"dead-letters"`, "notices.0.store", `"failed"`, "notices.0.messages", "3")
	v.do("GET /dead-letters", nil).has("stores", `["failed"]`)
	v.do("GET "+letters+"?from_id=2&limit=1", nil).
		has("next", `"3"`, "letters.0.id", `"2"`, "letters.0.origin_id", `"12"`, "letters.0.reason", `"burnt"`, "letters.0.message.fields", `{"id":2}`)
	v.do("POST "+letters+"/purge", `{"dry_run": true}`).has("letters", "3", "until_id", `"3"`)
	v.do("POST "+letters+"/redrive", `{"dry_run": true, "ids": [1]}`).has("letters", "1")
	v.do("POST "+letters+"/redrive", `{"matcher": {"id": 3}}`).has("letters", "1")
	v.do("GET /stores/orders/durables/kitchen", nil).has("pending", "1")
	v.do("POST "+letters+"/purge", `{"ids": ["1"]}`).has("letters", "1")
	v.do("GET "+letters, nil).has("letters.#", "1", "letters.0.id", `"2"`)
}

func testClients(t *testing.T, v visitor, c *client.Client) {
	g := must(c.Group(t.Context(), "orders", "cooks", client.Descriptor("first")))
	must(c.Lock(t.Context(), "orders", "oven"))
	v.do("GET /groups", nil).has("total", "1", "groups.0.cluster", `"main"`, "groups.0.name", `"cooks"`, "groups.0.members.0.descriptor", `"first"`)
	if r := v.do("GET /locks", nil).has("locks.0.name", `"oven"`, "locks.0.members.0.client", `"cook"`); r.at("locks.0.token")[0] != '"' {
		t.Errorf("the token is not a string: %s", r.text)
	}
	if err := g.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	must(c.Subscribe(t.Context(), "orders", client.Durable("Zed")))
	v.do("GET /stores/orders/durables/Zed", nil).has("subscribed.0.name", `"cook"`)
	id := v.do("GET /clients", nil).has("clients.0.name", `"cook"`, "warnings", "[]").textAt("clients.0.id")
	if r := v.do("POST /clients/"+id+"/disconnect", nil); r.at("streams") == "0" {
		t.Errorf("disconnect: %s", r.text)
	}
	if err := c.Close(t.Context()); err != nil {
		t.Log(err) // it may not have connected again yet
	}
}

func testStates(t *testing.T, v visitor, _ *client.Client) {
	v.ask("POST /clusters/main/save", nil).refused(409, "NOT_SUSPENDED", "")
	v.do("POST /clusters/main/suspend", nil)
	v.do("GET /status", nil).has("clusters.0.suspended", "true")
	if r := v.do("POST /clusters/main/save", `{"service": "main-3"}`).has("files.0.server", `"s3"`); len(r.textAt("files.0.sha256")) != 64 {
		t.Errorf("save: %s", r.text)
	}
	v.do("POST /clusters/main/resume", nil)
	v.ask("POST /clusters/mian/resume", nil).refused(404, "NO_SUCH_CLUSTER", "mian")

	made := v.do("POST /backups", `{"name": "nightly"}`).has("server", `"s1"`, "manifest.clusters.0.name", `"main"`)
	if err := must(backup.Read(must(strconv.Unquote(made.at("directory"))))).Verify(t.Context()); err != nil {
		t.Error(err)
	}
	v.ask("POST /backups", `{"name": "nightly"}`).refused(409, "OCCUPIED", "nightly")
	v.ask("POST /backups", `{"name": "../up"}`).refused(400, "INVALID_NAME", "")
	v.do("GET /backups", nil).has("backups.#", "1", "backups.0.name", `"nightly"`)
}

func testRealm(t *testing.T, v visitor, _ *client.Client) {
	wrong := object{"document": strings.Replace(shop(3), "type: shared", "type: shard", 1)}
	v.do("POST /realm/validate", wrong).has("valid", "false", "problems.0.line", "8", "problems.0.column", "42")
	v.ask("POST /realm/apply", wrong).refused(400, "REALM_INVALID", "").has("error.problems.0.line", "8")
	v.do("POST /realm/validate", object{"document": shop(3)}).has("valid", "true")

	emptied := shop(3)[:strings.Index(shop(3), "    stores:")] + "    stores: [{name: other}]\n"
	if r := v.do("POST /realm/plan", object{"document": emptied}).has("revision", "1"); !strings.Contains(r.text, `"destroys":true`) {
		t.Errorf("the plan deletes nothing: %s", r.text)
	}
	if r := v.ask("POST /realm/apply", object{"document": emptied}).refused(409, "WOULD_DELETE", ""); r.at("error.deletes.0") == "" {
		t.Errorf("the error does not list the deletions: %s", r.text)
	}
	v.ask("POST /realm/apply", object{"document": emptied, "allow_delete": true, "expected_revision": 7}).refused(409, "REVISION_CONFLICT", "")

	// A file as an editor on Windows saves it, without the store of the dead letters.
	lean := strings.NewReplacer(", dead_letter: failed", "", "      - name: failed\n", "", "\n", "\r\n").Replace(shop(3))
	v.with("Content-Type", "application/yaml").do("POST /realm/apply?allow_delete=true&expected_revision=1&file=lean.yaml", "\ufeff"+lean).has("revision", "2")
	v.do("GET /realm/revisions", nil).has("revisions.#", "2", "revisions.0.file", `"lean.yaml"`)
	v.do("GET /realm/revisions/1", nil).has("document", fmt.Sprintf("%q", shop(3)))
	v.do("GET /realm", nil).has("revision", "2")

	v.ask("DELETE /servers/s2", nil).refused(400, "INVALID_ARGUMENT", "server s2 is a core server")
	v.do("DELETE /servers/s9?owner=ann", nil).has("server", `"s9"`, "removed", "false")
}

func testLinks(t *testing.T, v visitor, _ *client.Client) {
	v.do("GET /links", nil).has("links", "[]", "total", "0")
	linked := strings.NewReplacer(", dead_letter: failed", "", "name: failed", "name: copy\n      - name: archive").Replace(shop(3))
	v.do("POST /realm/apply", object{"document": linked + "links: [{name: up, from: orders, to: [copy, archive], message_limit: 100}]\n"})
	v.ask("POST /links/down/pause", nil).refused(404, "NO_SUCH_LINK", "down")
	eventually(t, "the source knows of the pause", func() bool { return v.do("POST /links/up/pause", nil).at("warnings") == "[]" })
	eventually(t, "the list shows the pause", func() bool { return v.do("GET /links?search=PAUSED", nil).at("total") == "2" })
	v.do("GET /links?search=cop", nil).has("total", "1", "links.0.to", `"copy"`)
	v.do("POST /links/up/resume", nil)
	v.do("POST /endpoints/orders/messages", `{"messages": [{"body": "for both"}]}`)
	eventually(t, "the message has crossed", func() bool { return v.do("GET /links", nil).at("links.0.forwarded") == "1" })
	v.do("GET /links?sort=-name&limit=1", nil).has("total", "2", "links.#", "1", "links.0.to", `"copy"`)
}

func testEvents(t *testing.T, v visitor, _ *client.Client) {
	first := v.do("GET /events?kinds=leader&cluster=main", nil).has("unreachable", "[]")
	if !strings.Contains(first.text, `"leader-elected"`) {
		t.Errorf("no election: %s", first.text)
	}
	if later := v.do("GET /events?kinds=leader&cluster=main&after="+first.textAt("next"), nil); later.at("events.0") == first.at("events.0") {
		t.Errorf("the same event again: %s", later.text)
	}
	const debug = `"component":"raft","level":"debug"`
	v.do("POST /log-levels", `{"levels": "raft=debug", "for": "5m", "server": "s3"}`).has("servers.#", "1")
	if r := v.do("GET /log-levels", nil).has("servers.#", "3"); strings.Count(r.text, debug) != 1 {
		t.Errorf("levels: %s", r.text)
	}
	if r := v.do("POST /log-levels", `{"reset": true}`); strings.Contains(r.text, debug) {
		t.Errorf("levels after the reset: %s", r.text)
	}
}

func testRest(_ *testing.T, v visitor, _ *client.Client) {
	v.do("GET /session", nil).has("secured", "false")
	v.do("DELETE /session", nil)
	v.raw("GET "+prefix+"/openapi.json", nil).has("openapi", `"3.1.0"`)
	v.do("GET /history?store=orders", nil).has("step", "10000000000")
	v.do("POST /realm/upgrade", nil).has("raised.#", "2")
}

// single returns a server with the realm shop.
func single(t *testing.T, document string) (*node, visitor) {
	t.Helper()
	n := start(t, 1, nil)[0]
	v := n.visit(t, nil)
	v.do("POST /realm/apply", object{"document": document})
	return n, v
}

// suspending begins a suspension that waits for a delivery, and reads its first line.
func suspending(t *testing.T) (*node, client.Delivery, *bufio.Reader) {
	t.Helper()
	n, v := single(t, strings.Replace(shop(1), "    stores:", "    suspend_grace: 5m\n    stores:", 1))
	v.do("POST /endpoints/orders/messages", `{"messages": [{"body": "held"}]}`)
	held := must(must(n.connect().Subscribe(t.Context(), "orders", client.Durable("kitchen"))).Receive(t.Context()))
	answer, err := v.with("Accept", linesType).open("POST "+prefix+"/clusters/main/suspend", nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = answer.Body.Close() }) // it was only read
	lines := bufio.NewReader(answer.Body)
	if first := must(lines.ReadString('\n')); first != `{"progress":{}}`+"\n" {
		t.Fatalf("the first line is %s", first)
	}
	eventually(t, "the cluster is suspended", func() bool { return v.do("GET /status", nil).at("clusters.0.suspended") == "true" })
	return n, held, lines
}

func TestLongActionReportsProgress(t *testing.T) {
	t.Parallel()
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
	n, _, lines := suspending(t)
	n.kill()
	rest, err := io.ReadAll(lines)
	if err == nil && !strings.Contains(string(rest), `"outcome":"unknown"`) {
		t.Errorf("the answer ends with %s", rest)
	}
}

func TestSaveWritesEachStorageClass(t *testing.T) {
	t.Parallel()
	_, v := single(t, strings.Replace(shop(1), "      - name: failed\n", "      - name: failed\n      - {name: quotes, durability: memory}\n", 1))
	v.do("POST /clusters/main/save", `{"online": true}`).has("files.#", "2", "files.1.cluster", `"main/memory"`)
	v.do("POST /clusters/main/save", `{"online": true, "stores": ["quotes"]}`).has("files.#", "1", "files.0.cluster", `"main/memory"`)
	v.ask("POST /clusters/main/save", `{"online": true, "stores": ["quotes", "none"]}`).refused(404, "NO_SUCH_STORE", "none")
}

func TestFailedBackupLeavesNothing(t *testing.T) {
	t.Parallel()
	n := start(t, 1, nil)[0]
	if err := os.MkdirAll(filepath.Join(n.api.backupsDir(), unfinished, "of a killed server"), 0o700); err != nil {
		t.Fatal(err)
	}
	n.visit(t, nil).ask("POST /backups", nil).refused(400, "INVALID_ARGUMENT", "no realm definition")
	if left := must(os.ReadDir(n.api.backupsDir())); len(left) > 0 {
		t.Errorf("it left %v", left)
	}
}
