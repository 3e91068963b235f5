//go:build unix

package manual

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/gateway/apitest"
)

// The pages whose commands log in.
func init() {
	preparations["docs/reference/cli.md"] = func(r *reader) {
		r.startSecured("alice")
		r.places = []string{"10.0.0.1:7400,10.0.0.2:7400", r.connect}
		r.environ = append(slices.DeleteFunc(r.environ, func(kv string) bool { return kv == "PERDURE_CONTEXT=none" }), "XDG_CONFIG_HOME="+r.path("config"))
		r.run("perdure context create test --connect " + r.connect + " --tls-dir tls/admin")
		r.connect = "" // it would override the contexts
	}
	directions["docs/reference/cli.md"] = map[string]direction{
		"perdure context use prod":      {after: shows("perdure browse orders", "one pizza")},
		"perdure status --context test": {prints: "main-1"},
		"perdure context use none":      {after: runs("! grep '^current: prod' config/perdure/contexts.yaml")},
	}

	const curl, status = "curl --cacert tls/admin/ca.crt ", " https://10.0.0.1:7402/api/v1/status"
	preparations["docs/reference/admin-api.md"] = func(r *reader) {
		r.startSecured("admin")
		r.places = []string{"10.0.0.1:7402", r.address("s1", forOperators)}
		r.environ = append(r.environ, "no_proxy=*")
	}
	directions["docs/reference/admin-api.md"] = map[string]direction{
		curl + "--cert tls/admin/client.crt --key tls/admin/client.key" + status: {prints: `"main-1"`},
		curl + `-H "Authorization: Bearer $TOKEN"` + status:                      {prints: `"main-1"`},

		curl + "--user admin" + status: {instead: curl + "--user 'admin:" + password + "'" + status, why: asksPassword, prints: `"main-1"`},
	}
}

const password = "a long secret"

// startSecured starts one server with TLS and one message. A user has the password in USER.txt, and
// may read. The user admin has the certificate in tls/admin, and the token in the variable TOKEN.
func (r *reader) startSecured(user string) {
	issuers, sign := apitest.NewIssuer(r.t)
	r.environ = append(r.environ, "TOKEN="+sign("admin", time.Hour))
	users := "    - {name: admin, allow: [{may: [write-realm]}, {may: [publish], stores: [orders]}]}\n"
	if user != "admin" {
		users += "    - {name: " + user + ", allow: [{may: [read-realm]}, {may: [browse], stores: [orders]}]}\n"
	}
	r.write("secured.yaml", "realm: shop\nclusters: [{name: main, stores: [{name: orders, endpoint: true, durables: [{name: d, type: standard}]}]}]\n"+
		"security:\n"+issuers+"  users:\n"+users)
	r.write(user+".txt", password)
	r.core = []string{"s1"}
	r.run("perdure tls init --servers s1=127.0.0.1 --clients admin,alice")
	r.run("perdure server")
	r.run("perdure realm apply secured.yaml --tls-dir tls/admin")
	r.run("perdure user create " + user + " --new-password-file " + user + ".txt --tls-dir tls/admin")
	r.run("perdure pub orders 'one pizza' --tls-dir tls/admin")
}

// editContexts replaces the file of the contexts, and logs in with it.
func (r *reader) editContexts(b block) {
	r.write("config/perdure/contexts.yaml", r.redirect(b.text))
	r.run("mv alice.txt config/perdure/")
	shows("perdure browse orders --tls-ca tls/ca.crt", "one pizza")(r)
}

// compareAuditRecord causes the record of the page, and finds it in the log of a server.
func (r *reader) compareAuditRecord(b block) {
	parse := func(line string) map[string]any {
		var record map[string]any
		if err := json.Unmarshal([]byte(line), &record); err != nil {
			r.t.Fatalf("%s: %v", line, err)
		}
		for _, varies := range []string{"time", "server", "address"} {
			record[varies] = record[varies] != nil
		}
		return record
	}
	const login = " main --user admin --password-file admin.txt --tls-ca tls/ca.crt"
	r.write("admin.txt", password)
	r.run("perdure cluster suspend" + login)
	r.run("perdure cluster resume" + login)
	r.until("an audit log has the record of the page", func() bool {
		out, status := r.execute("grep -hs SuspendCluster servers/*/audit.log", nil)
		return status == 0 && slices.ContainsFunc(slices.Collect(strings.Lines(out)), func(line string) bool { return maps.Equal(parse(line), parse(b.text)) })
	})
}

var podVariable = regexp.MustCompile(`(?m)^  - \{name: (\w+), value: '?([^'}]+)'?\}$`)

// startInPod starts a server with the variables of a pod. Its realm has no issuer, so it asks for no keys.
func (r *reader) startInPod(b block) {
	r.run("mkdir account && cp tls/ca.crt account/ && echo secret > account/token")
	var environ []string
	help := r.run("perdure help server")
	for _, m := range podVariable.FindAllStringSubmatch(b.text, -1) {
		r.contains("perdure help server", help, "["+m[1]+"]")
		environ = append(environ, m[1]+"="+strings.ReplaceAll(m[2], "/var/run/secrets/kubernetes.io/serviceaccount", r.path("account")))
	}
	if len(environ) != strings.Count(b.text, "\n")-1 {
		r.t.Fatalf("found only the variables %q in\n%s", environ, b.text)
	}
	r.alone("perdure server", environ, func() {})
}
