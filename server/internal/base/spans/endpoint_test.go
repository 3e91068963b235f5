package spans

import (
	"strings"
	"testing"
)

func TestEndpoint(t *testing.T) {
	const on, base = "OTEL_TRACES_EXPORTER=otlp ", "OTEL_EXPORTER_OTLP_ENDPOINT=http://base:4318/otlp/ "
	for _, tc := range []struct{ setting, environ, want, problem string }{
		{},
		{environ: base},
		{environ: base + "OTEL_TRACES_EXPORTER=none"},
		{setting: "http://own:4318", environ: "OTEL_SDK_DISABLED=TRUE"},
		{setting: "http://own:4318", environ: on + base, want: "http://own:4318/v1/traces"},
		{setting: " https://own/\r", want: "https://own/v1/traces"},
		{setting: "http://own/api/spans", want: "http://own/api/spans"},
		{environ: on + base, want: "http://base:4318/otlp/v1/traces"},
		{environ: base + "OTEL_TRACES_EXPORTER=console,otlp OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://traces/in", want: "http://traces/in"},
		{environ: on + "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://traces:4318/", want: "http://traces:4318/"},
		{environ: on + "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://traces:4318", want: "http://traces:4318/"},
		{environ: on, want: "http://localhost:4318/v1/traces"},
		{environ: on + "OTEL_EXPORTER_OTLP_ENDPOINT=base:4318", problem: "OTEL_EXPORTER_OTLP_ENDPOINT: want the URL"},
		{environ: on + base + "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", problem: "over HTTP"},
		{setting: "own:4318", problem: "such as http://"},
		{setting: "http://ann:secret@own", problem: "OTEL_EXPORTER_OTLP_HEADERS"},
		{setting: "http://own?key=secret", problem: "OTEL_EXPORTER_OTLP_HEADERS"},
	} {
		variables := map[string]string{}
		for v := range strings.FieldsSeq(tc.environ) {
			name, value, _ := strings.Cut(v, "=")
			variables[name] = value
		}
		got, err := Endpoint(tc.setting, func(name string) string { return variables[name] })
		if got != tc.want || (err != nil) != (tc.problem != "") || err != nil && (!strings.Contains(err.Error(), tc.problem) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%+v: %q, %v", tc, got, err)
		}
	}
}
