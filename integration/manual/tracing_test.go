//go:build unix

package manual

import (
	"net/http"
	"strings"
)

func init() {
	imports = append(imports, "github.com/perdure/perdure/client/tracing")
	var spans *transcript // what the collector has got; only the reader of this page uses it
	collect := func(r *reader) {
		var url string
		url, spans = r.record(http.StatusOK)
		r.places = []string{"http://localhost:4318", url, " ...", ""}
	}
	traced := func(names ...string) func(*reader) {
		return func(r *reader) {
			const trace = "\x4b\xf9\x2f\x35\x77\xb3\x4d\xa6\xa3\xce\x92\x9d\x0e\x0e\x47\x36"
			for _, text := range append([]string{trace}, names...) {
				r.until("the collector has "+text, func() bool { return strings.Contains(spans.String(), text) })
			}
		}
	}
	directions["docs/develop/tracing.md"] = map[string]direction{
		"perdure server --trace-endpoint http://localhost:4318 ...": {before: collect, after: func(r *reader) {
			r.run("perdure realm apply shop.yaml")
			r.run("perdure pub orders hello --header traceparent=00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
			traced("publish")(r)
			r.stopAll()
		}},
		"OTEL_TRACES_EXPORTER=otlp OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318 perdure dev --realm shop.yaml": {before: collect, by: (*reader).startDev},

		"perdure sub orders --durable picking --ack --count 1": {prints: "hello", after: traced("publish", "replicate", "deliver")},
	}
}
