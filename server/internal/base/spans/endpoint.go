package spans

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

const (
	tracesPath = "/v1/traces"
	// defaultCollector is where the specification of OTLP exporters sends without an address.
	defaultCollector = "http://localhost:4318"
)

// ParseEndpoint returns the URL to which spans are posted. A URL without a path gets /v1/traces.
func ParseEndpoint(text string) (string, error) {
	u, err := parseURL(text)
	if err != nil {
		return "", err
	}
	if u.Path == "/" {
		u.Path = tracesPath
	}
	return u.String(), nil
}

// parseURL parses the address of a collector. Its path is at least /. Errors do not repeat the text,
// which may contain a password.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSpace(text))
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("want the URL of an OTLP/HTTP collector, such as http://collector:4318")
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return nil, errors.New("the URL must have no user, query or fragment; put credentials into OTEL_EXPORTER_OTLP_HEADERS")
	}
	u.Path = cmp.Or(u.Path, "/")
	return u, nil
}

// Endpoint returns the URL to which spans are posted, or "" if tracing is off. The server's own
// setting comes first. Without it, the standard variables apply, but only if OTEL_TRACES_EXPORTER
// asks for otlp: many machines set the address of a collector for all their programs.
func Endpoint(setting string, getenv func(string) string) (string, error) {
	variable := func(name string) string { return strings.TrimSpace(getenv(name)) }
	switch {
	case strings.EqualFold(variable("OTEL_SDK_DISABLED"), "true"):
		return "", nil
	case setting != "":
		return ParseEndpoint(setting)
	case !slices.Contains(strings.Split(strings.ReplaceAll(strings.ToLower(variable("OTEL_TRACES_EXPORTER")), " ", ""), ","), "otlp"):
		return "", nil
	case strings.EqualFold(cmp.Or(variable("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), variable("OTEL_EXPORTER_OTLP_PROTOCOL")), "grpc"):
		return "", errors.New("the OTEL_ variables ask for gRPC, and servers export over HTTP; give the collector's HTTP address with --trace-endpoint")
	}
	// The address for traces is used as it is. That for all signals gets the path of traces.
	name := "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
	text := variable(name)
	if text == "" {
		name = "OTEL_EXPORTER_OTLP_ENDPOINT"
		text = strings.TrimSuffix(cmp.Or(variable(name), defaultCollector), "/") + tracesPath
	}
	endpoint, err := parseURL(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return endpoint.String(), nil
}
