package amqpapi

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// route is a method with a path below /api. A user must see the virtual host in the path, and have each permission of needs on it.
type route struct {
	pattern string
	needs   []realm.Permission
	serve   func(*call) (any, error)
}

var (
	configures  = []realm.Permission{realm.MayCreateDurables}
	publishes   = []realm.Permission{realm.MayPublish}
	subscribes  = []realm.Permission{realm.MaySubscribe}
	administers = []realm.Permission{realm.MayAdminister}
	monitors    = []realm.Permission{realm.MayReadRealm}
	provisions  = []realm.Permission{realm.MayWriteRealm}
)

var routes = []route{
	{"GET /overview", nil, overview},
	{"GET /whoami", nil, whoami},
	{"GET /cluster-name", nil, clusterName},
	{"GET /feature-flags", nil, featureFlags},
	{"GET /vhosts", nil, listHosts},
	{"GET /vhosts/{vhost}", nil, listHosts},
	{"PUT /vhosts/{name}", nil, putHost},
	{"DELETE /vhosts/{vhost}", provisions, deleteHost},
	{"GET /nodes", monitors, listNodes},
	{"GET /nodes/{node}", monitors, listNodes},
	{"GET /nodes/{node}/memory", monitors, nodeMemory},

	{"GET /users", provisions, listUsers},
	{"GET /users/without-permissions", provisions, listUsers},
	{"GET /users/{user}", provisions, listUsers},
	{"PUT /users/{user}", provisions, putUser},
	{"DELETE /users/{user}", provisions, deleteUser},
	{"GET /permissions", monitors, listPermissions},
	{"GET /users/{user}/permissions", monitors, listPermissions},
	{"GET /vhosts/{vhost}/permissions", monitors, listPermissions},
	{"GET /permissions/{vhost}/{user}", monitors, listPermissions},
	{"PUT /permissions/{vhost}/{user}", provisions, putPermission},
	{"DELETE /permissions/{vhost}/{user}", provisions, deletePermission},

	{"GET /queues", nil, listQueues},
	{"GET /queues/{vhost}", nil, listQueues},
	{"GET /queues/{vhost}/{queue}", nil, listQueues},
	{"PUT /queues/{vhost}/{queue}", configures, declareQueue},
	{"DELETE /queues/{vhost}/{queue}", configures, deleteQueue},
	{"DELETE /queues/{vhost}/{queue}/contents", subscribes, purgeQueue},
	{"POST /queues/{vhost}/{queue}/get", subscribes, getMessages},

	{"GET /exchanges", nil, listExchanges},
	{"GET /exchanges/{vhost}", nil, listExchanges},
	{"GET /exchanges/{vhost}/{exchange}", nil, listExchanges},
	{"PUT /exchanges/{vhost}/{exchange}", configures, declareExchange},
	{"DELETE /exchanges/{vhost}/{exchange}", configures, deleteExchange},
	{"POST /exchanges/{vhost}/{exchange}/publish", publishes, publish},

	{"GET /bindings", nil, listBindings},
	{"GET /bindings/{vhost}", nil, listBindings},
	{"GET /queues/{vhost}/{queue}/bindings", nil, listBindings},
	{"GET /exchanges/{vhost}/{exchange}/bindings/source", nil, listBindings},
	{"GET /exchanges/{vhost}/{destination}/bindings/destination", nil, listBindings},
	{"GET /bindings/{vhost}/e/{exchange}/q/{queue}", nil, listBindings},
	{"POST /bindings/{vhost}/e/{exchange}/q/{queue}", configures, bind},
	{"GET /bindings/{vhost}/e/{exchange}/q/{queue}/{key}", nil, listBindings},
	{"DELETE /bindings/{vhost}/e/{exchange}/q/{queue}/{key}", configures, unbind},
	{"GET /bindings/{vhost}/e/{exchange}/e/{destination}", nil, listBindings},
	{"POST /bindings/{vhost}/e/{exchange}/e/{destination}", configures, bind},
	{"GET /bindings/{vhost}/e/{exchange}/e/{destination}/{key}", nil, listBindings},
	{"DELETE /bindings/{vhost}/e/{exchange}/e/{destination}/{key}", configures, unbind},

	{"GET /policies", nil, listPolicies},
	{"GET /policies/{vhost}", nil, listPolicies},
	{"GET /policies/{vhost}/{policy}", nil, listPolicies},
	{"PUT /policies/{vhost}/{policy}", administers, setPolicy},
	{"DELETE /policies/{vhost}/{policy}", administers, deletePolicy},
	{"GET /operator-policies", nil, listPolicies},
	{"GET /operator-policies/{vhost}", nil, listPolicies},
	{"GET /operator-policies/{vhost}/{policy}", nil, listPolicies},
	{"PUT /operator-policies/{vhost}/{policy}", administers, setPolicy},
	{"DELETE /operator-policies/{vhost}/{policy}", administers, deletePolicy},

	{"GET /definitions", administers, exportDefinitions},
	{"POST /definitions", administers, importDefinitions},
	{"GET /definitions/{vhost}", administers, exportDefinitions},
	{"POST /definitions/{vhost}", administers, importDefinitions},

	{"GET /connections", monitors, listConnections},
	{"GET /vhosts/{vhost}/connections", monitors, listConnections},
	{"GET /connections/username/{user}", monitors, listConnections},
	{"DELETE /connections/username/{user}", administers, closeConnections},
	{"GET /connections/{connection}", monitors, listConnections},
	{"DELETE /connections/{connection}", administers, closeConnections},
	{"GET /channels", monitors, listChannels},
	{"GET /channels/{channel}", monitors, listChannels},
	{"GET /vhosts/{vhost}/channels", monitors, listChannels},
	{"GET /connections/{connection}/channels", monitors, listChannels},
	{"GET /consumers", monitors, listConsumers},
	{"GET /consumers/{vhost}", monitors, listConsumers},

	{"GET /aliveness-test/{vhost}", nil, checkHosts},
	{"GET /health/checks/virtual-hosts", nil, checkHosts},
	{"GET /health/checks/is-in-service", nil, checkService},
	{"GET /health/checks/ready-to-serve-clients", nil, checkService},
	{"GET /healthchecks/node", nil, checkService},
	{"GET /health/checks/local-alarms", nil, checkLocalAlarms},
	{"GET /health/checks/alarms", monitors, checkAlarms},
	{"GET /health/checks/node-is-quorum-critical", monitors, checkQuorum},
	{"GET /health/checks/certificate-expiration/{within}/{unit}", nil, checkCertificates},
	{"GET /health/checks/port-listener/{port}", nil, checkListener},
	{"GET /health/checks/protocol-listener/{protocol}", nil, checkListener},

	// Monitors ask for these, and stop at an error.
	{"GET /federation-links", nil, listNothing},
	{"GET /shovels", nil, listNothing},
	{"GET /vhost-limits", nil, listNothing},
	{"GET /vhost-limits/{vhost}", nil, listNothing},
	{"GET /user-limits", nil, listNothing},
	{"GET /user-limits/{user}", nil, listNothing},
}

// public reports whether the route needs no login, as in RabbitMQ. It tells a stranger no more than /readyz does.
func (r *route) public() bool {
	return r.pattern == "GET /health/checks/is-in-service" || r.pattern == "GET /health/checks/ready-to-serve-clients"
}

// Patterns returns the routes, such as "GET /queues/{vhost}". Tests use it in place of an OpenAPI document.
func Patterns() (all []string) {
	for _, r := range routes {
		all = append(all, r.pattern)
	}
	return all
}

// instead has the advice for the routes that the API lacks, by the first part of their path.
var instead = map[string]string{
	"users":             "change one user at a time, or use perdure amqp import --users; there are no topic permissions",
	"permissions":       "name a virtual host and a user in the path",
	"topic-permissions": "a permission covers all routing keys of an exchange; give the topics exchanges of their own",
	"vhosts":            "change the section amqp of the realm definition, with perdure realm apply",
	"vhost-limits":      "give the virtual host a byte_limit, with perdure realm apply",
	"user-limits":       "each user has a fixed share of a server; perdure amqp connections shows who uses it",
	"cluster-name":      "it is the name of the realm; perdure realm get shows the definition",
	"global-parameters": "perdure realm get shows all settings",
	"parameters":        "use perdure amqp move in place of a shovel, and perdure link in place of federation",
	"shovels":           "use perdure amqp move, or run the shovel in RabbitMQ",
	"federation-links":  "use perdure link",
	"feature-flags":     "use perdure realm upgrade",
	"rebalance":         "use perdure cluster lead",
	"nodes":             "use perdure status",
	"health":            "use perdure doctor",
	"healthchecks":      "use perdure doctor",
}

// findRoute returns the route of a request, and the names in its path. It does not use a mux, because a queue may have the name "..".
func findRoute(r *http.Request) (*route, map[string]string, error) {
	path := cmp.Or(r.URL.RawPath, r.URL.EscapedPath())
	rest, below := strings.CutPrefix(path, "/api/")
	if !below {
		return nil, nil, refusef(http.StatusNotFound, "this port has only paths below /api; the web console is at the address of --listen-ops")
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	if method == http.MethodGet { // a change must not reach another object because its last name is empty
		rest = strings.TrimSuffix(rest, "/")
	}
	parts := strings.SplitN(rest, "/", 10)
	status := http.StatusNotFound
	for i := range routes {
		verb, pattern, _ := strings.Cut(routes[i].pattern, " /")
		if !matches(pattern, parts) {
			continue
		}
		if verb == method {
			names, err := namesIn(pattern, parts)
			return &routes[i], names, err
		}
		status = http.StatusMethodNotAllowed
	}
	advice, known := instead[parts[0]]
	if known { // tools take 404 for "deleted already", and do not show its reason
		status = http.StatusMethodNotAllowed
	} else {
		advice = "write / in a name as %2F, or use perdure amqp; docs/reference/routes.md lists the routes"
	}
	return nil, nil, refusef(status, "Perdure has no route %.10s %.200s; %s", r.Method, path, advice)
}

func matches(pattern string, parts []string) bool {
	if strings.Count(pattern, "/") != len(parts)-1 {
		return false
	}
	for want := range strings.SplitSeq(pattern, "/") {
		named := want[0] == '{' && (parts[0] != "" || want == "{exchange}")
		if !named && want != parts[0] {
			return false
		}
		parts = parts[1:]
	}
	return true
}

func namesIn(pattern string, parts []string) (map[string]string, error) {
	names := map[string]string{}
	for i, want := range strings.Split(pattern, "/") {
		if want[0] != '{' {
			continue
		}
		kind := strings.Trim(want, "{}")
		name, err := url.PathUnescape(parts[i])
		long := len(name) > wire.MaxShort && kind != "key"
		if err != nil || long || !utf8.ValidString(name) || strings.ContainsAny(name, "\r\n") { // the gateway would drop line ends
			return nil, invalidf("the %s in the path must be UTF-8 of at most %d bytes, without line ends", kind, wire.MaxShort)
		}
		if name == amqpview.DefaultExchange && (kind == "exchange" || kind == "destination") {
			name = ""
		}
		names[kind] = name
	}
	return names, nil
}
