//go:build unix

package manual

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
)

// alone runs a step with a new realm of one server. The other servers continue meanwhile.
func (r *reader) alone(command string, environ []string, step func()) {
	core, connect := r.core, r.connect
	r.core, r.connect = []string{"alone"}, r.address("alone", forClients)
	p := r.launch("alone", command, environ...)
	p.await()
	step()
	r.stop(p)
	r.core, r.connect = core, connect
}

// record starts an HTTP server that answers every request with a status. It returns its URL, and the paths and bodies of the requests.
func (r *reader) record(status int) (string, *transcript) {
	requests := newTranscript("")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(requests, io.MultiReader(strings.NewReader(request.RequestURI+"\n"), request.Body)) // the client may have stopped
		w.WriteHeader(status)
	}))
	r.t.Cleanup(server.Close)
	return server.URL, requests
}

// scheduleBackups starts a server with the settings, and waits until it turns to the bucket.
// integration/buckets has the backups to a real object store.
func (r *reader) scheduleBackups(b block) {
	url, requests := r.record(http.StatusForbidden)
	r.write("scheduled.yaml", b.text)
	environ := []string{"AWS_ENDPOINT_URL=" + url, "AWS_ENDPOINT_URL_S3=" + url, "AWS_REGION=here", "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key"}
	r.alone("perdure server --config scheduled.yaml", environ, func() {
		r.write("alone.yaml", "realm: shop\nclusters: [{name: main, stores: [{name: orders, endpoint: true, durables: [{name: d, type: standard}]}]}]\n")
		r.run("perdure realm apply alone.yaml")
		r.run("perdure pub orders one")
		r.until("the server turns to the bucket", func() bool { return strings.Contains(requests.String(), "/acme-backups") })
	})
}

// validateClusters completes a part of a definition.
func (r *reader) validateClusters(b block) {
	r.write("part.yaml", "realm: demo\n"+b.text)
	r.run("perdure realm validate part.yaml")
}

// getKeys asks the data API for each path. All name the same key.
func (r *reader) getKeys(b block) {
	door := r.address("door", forClients)
	r.alone("perdure server", []string{"PERDURE_LISTEN_HTTP=" + door}, func() {
		r.write("alone.yaml", "realm: shop\nclusters: [{name: main, stores: [{name: cinema}]}]\nendpoints: [{name: default, store: cinema, templates: [ftl.map.template]}]\n")
		r.run("perdure realm apply alone.yaml")
		r.run("perdure map put default links https://example.com found")
		for path := range strings.FieldsSeq(b.text) {
			shows("curl -sS --noproxy '*' http://"+door+path, `"body":"found"`)(r)
		}
	})
}

// takeProfile takes a shorter profile of a server, and reads it.
func (r *reader) takeProfile(b block) {
	short := strings.NewReplacer("127.0.0.1:7402", r.address("alone", forOperators), "seconds=10", "seconds=1", "curl ", "curl --noproxy '*' ")
	r.alone("perdure server", nil, func() {
		commands := b.commands()
		r.run(short.Replace(commands[0]))
		shows("gzip -dc <cpu.pprof | grep -ao nanoseconds", "nanoseconds")(r) // go tool pprof would first compile itself, for a minute
	})
}
