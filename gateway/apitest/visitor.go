package apitest

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/gateway/openapi/openapitest"
)

// Visitor sends requests to one server.
type Visitor struct {
	T         *testing.T
	Ctx       context.Context
	Origin    string
	Prefix    string // of the paths that Ask and Do take
	Header    http.Header
	Transport *http.Transport

	node     *Node
	contract *openapitest.Contract
}

// Visit returns a visitor of the API at an address. config is nil for one without TLS.
func (n *Node) Visit(address string, contract *openapitest.Contract, config *tls.Config) Visitor {
	scheme := "http://"
	if config != nil {
		scheme = "https://"
	}
	transport := &http.Transport{
		DialContext:     func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, address) },
		TLSClientConfig: config, ExpectContinueTimeout: Patience, MaxIdleConnsPerHost: 64,
	}
	n.T.Cleanup(transport.CloseIdleConnections)
	return Visitor{T: n.T, Ctx: n.T.Context(), Origin: scheme + address, Header: http.Header{}, Transport: transport, node: n, contract: contract}
}

// FromAfar returns a visitor whose connections come from another machine of the network in memory.
func (v Visitor) FromAfar() Visitor {
	v.Transport = v.Transport.Clone()
	v.Transport.DialContext = v.node.host.From(netip.MustParseAddr("192.0.2.9")).DialContext
	v.T.Cleanup(v.Transport.CloseIdleConnections)
	return v
}

// With returns a visitor who also sends headers, given as pairs of name and value.
func (v Visitor) With(pairs ...string) Visitor {
	v.Header = v.Header.Clone()
	for i := 0; i < len(pairs); i += 2 {
		v.Header.Set(pairs[i], pairs[i+1])
	}
	return v
}

// Prepare returns a request such as "GET /livez". The body is a string, a reader, a value for JSON, or nil.
func (v Visitor) Prepare(request string, body any) *http.Request {
	method, path, _ := strings.Cut(request, " ")
	var reader io.Reader
	switch body := body.(type) {
	case nil:
	case string:
		reader = strings.NewReader(body)
	case io.Reader:
		reader = body
	default:
		reader = strings.NewReader(string(Must(json.Marshal(body))))
	}
	r := Must(http.NewRequestWithContext(v.Ctx, method, v.Origin+path, reader))
	if r.Header, r.Host = v.Header.Clone(), cmp.Or(v.Header.Get("Host"), r.Host); body != nil && body != "" && r.Header.Get("Content-Type") == "" {
		r.Header.Set("Content-Type", "application/json")
	}
	return r
}

// Open sends a request, and leaves the answer to the caller.
func (v Visitor) Open(r *http.Request) (*http.Response, error) {
	return (&http.Client{Transport: v.Transport, Timeout: 2 * Patience}).Do(r)
}

// Send is Open with the whole answer. It compares the request and the answer with the OpenAPI document.
func (v Visitor) Send(r *http.Request) Answer {
	v.T.Helper()
	got := Answer{T: v.T, Request: r.Method + " " + r.URL.RequestURI()}
	answer, err := v.Open(r)
	if err != nil {
		got.Text = err.Error()
		return got
	}
	defer func() { _ = answer.Body.Close() }() // it is read
	got.Status, got.Proto, got.Header, got.Text = answer.StatusCode, answer.ProtoMajor, answer.Header, string(Must(io.ReadAll(answer.Body)))
	if got.Route, err = v.contract.Check(answer, []byte(got.Text)); err != nil {
		v.T.Error(err)
	}
	v.node.Served.Store(got.Route, true)
	return got
}

// Raw prepares and sends a request.
func (v Visitor) Raw(request string, body any) Answer {
	v.T.Helper()
	return v.Send(v.Prepare(request, body))
}

// Ask is Raw for a path below the visitor's prefix.
func (v Visitor) Ask(request string, body any) Answer {
	v.T.Helper()
	return v.Raw(strings.Replace(request, " ", " "+v.Prefix, 1), body)
}

// Later is Ask on another goroutine.
func (v Visitor) Later(request string, body any) <-chan Answer {
	answer := make(chan Answer, 1)
	go func() { answer <- v.Ask(request, body) }()
	return answer
}

// Do is Ask for a request that must succeed.
func (v Visitor) Do(request string, body any) Answer {
	v.T.Helper()
	r := v.Ask(request, body)
	if r.Status != http.StatusOK {
		v.T.Fatalf("%s: %d %.1000s", request, r.Status, r.Text)
	}
	return r
}

// Answer is the answer to a request. Its status is 0 if none came.
type Answer struct {
	T       *testing.T
	Request string
	Route   string // its name, after a success
	Status  int
	Proto   int
	Header  http.Header
	Text    string
}

// At returns the JSON at a path such as "stores.0.name", or "" if the path does not exist. # is the length of a list.
func (r Answer) At(path string) string {
	found := json.RawMessage(r.Text)
	for key := range strings.SplitSeq(path, ".") {
		var members map[string]json.RawMessage
		var list []json.RawMessage
		switch i, err := strconv.Atoi(key); {
		case json.Unmarshal(found, &members) == nil:
			found = members[key]
		case json.Unmarshal(found, &list) != nil:
			return ""
		case key == "#":
			return strconv.Itoa(len(list))
		case err != nil || i >= len(list):
			return ""
		default:
			found = list[i]
		}
	}
	return string(found)
}

// TextAt is At without the quotes of a string.
func (r Answer) TextAt(path string) string { return strings.Trim(r.At(path), `"`) }

// Has checks pairs of a path and its JSON.
func (r Answer) Has(pairs ...string) Answer {
	r.T.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := r.At(pairs[i]); got != pairs[i+1] {
			r.T.Errorf("%s: %s is %s, want %s; the answer is %.1000s", r.Request, pairs[i], got, pairs[i+1], r.Text)
		}
	}
	return r
}

// Refused checks that the request was not done.
func (r Answer) Refused(status int, reason, says string) Answer {
	r.T.Helper()
	same := r.Status == status && r.TextAt("error.reason") == reason && r.TextAt("error.outcome") == httpjson.NotDone
	if !same || !strings.Contains(r.At("error.message"), says) {
		r.T.Errorf("%.200s: %d %.1000s; want %d, %s and %q", r.Request, r.Status, r.Text, status, reason, says)
	}
	return r
}
