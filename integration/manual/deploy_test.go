//go:build unix

package manual

import (
	"os"
	"strings"

	"github.com/perdure/perdure/internal/version"
)

// Servers of the reader stand in for those that systemd would start.
// tools/deploycheck runs the files of deploy/ as these would.
func init() {
	const (
		noSystemd = "there is no running systemd; TestUnitRuns of tools/deploycheck runs the unit's command"
		asRoot    = "it changes the machine; TestUnitRuns of tools/deploycheck reads it from the page, and runs it in another root"
		unpacked  = "it needs a release; TestRelease of tools/deploycheck reads it from the page, and runs it in make release-check"
		balancer  = "it takes fixed ports; integration/clients runs the program with that file, on free ones"
	)
	release := strings.TrimSuffix(version.Next, "-dev")
	preparations["docs/start/install.md"] = func(r *reader) {
		if err := os.CopyFS(r.path("deploy"), os.DirFS(checkout+"/deploy")); err != nil {
			r.t.Fatal(err)
		}
		r.core = []string{"s1"}
		r.places = []string{"sudo ", "", "/usr/local/share/perdure", r.path("deploy/systemd")}
		r.environ = append(r.environ, "PERDURE_LISTEN_OPS="+r.address("s1", forOperators))
		r.environ = append(r.environ, "PERDURE_LISTEN_HTTP=127.0.0.1:0", "PERDURE_LISTEN_AMQP=127.0.0.1:0", "PERDURE_LISTEN_AMQP_API=127.0.0.1:0")
	}
	directions["docs/start/install.md"] = map[string]direction{
		"sha256sum --check --ignore-missing SHA256SUMS":                                              {why: unpacked},
		"sudo tar -C /usr/local --strip-components 1 -xf perdure-" + release + "-linux-amd64.tar.gz": {why: unpacked},

		"sudo install -D -m 644 /usr/local/share/perdure/server.yaml /etc/perdure/server.yaml": {after: shows("cat server.yaml", "core: s1=127.0.0.1")},

		"sudo systemd-sysusers": {why: asRoot},
		"sudo chown -R root:perdure /etc/perdure && sudo chmod -R g+rX /etc/perdure": {why: asRoot},

		"sudo systemctl enable --now perdure": {instead: "perdure server --config /etc/perdure/server.yaml", why: noSystemd},
	}
	directions["docs/operate/balancers.md"] = map[string]direction{
		"haproxy -f deploy/haproxy/haproxy.cfg -f deploy/haproxy/tcp.cfg":                                         {why: balancer},
		`mkdir -p /tmp/nginx && nginx -e stderr -p /tmp/nginx -c "$PWD/deploy/nginx/nginx.conf" -g 'daemon off;'`: {why: balancer},
	}
}

// newServers returns a step that replaces the servers by empty ones with these names.
func newServers(names ...string) func(*reader) {
	return func(r *reader) {
		r.core = names
		r.replaceServers()
	}
}
