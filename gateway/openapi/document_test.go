package openapi

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/gateway/openapi/openapitest"
)

type Foreign struct {
	Hidden int            `json:"name"`
	List   []string       `json:"list"`
	Counts map[string]int `json:"counts"`
}

type order struct {
	*Foreign
	Name    string                    `json:"name"`
	ID      uint64                    `json:"id"`
	Next    uint64                    `json:"next,string,omitempty"`
	Valid   int                       `json:"valid"`
	At      time.Time                 `json:"at,omitzero"`
	Age     time.Duration             `json:"age,omitempty"`
	Bytes   []byte                    `json:"bytes,omitempty"`
	Host    netip.Addr                `json:"host,omitzero"`
	Fields  json.RawMessage           `json:"fields,omitempty" types:"object string"`
	Parent  *order                    `json:"parent"`
	Lines   []httpjson.Encoded[price] `json:"lines"`
	Secret  string                    `json:"-"`
	Untyped any                       `json:"untyped,omitempty"`
}

type price struct {
	Euros float64 `json:"euros"`
}

var shop = API{
	Title: "Shop",
	Kinds: map[string]httpjson.Kind{"count": httpjson.Number(1, 9), "ids": httpjson.List[any](httpjson.ID)},
	Operations: []Operation{
		{Name: "putOrder", Pattern: "PUT /orders/{order}", Params: "count! ids note timeout", Answer: reflect.TypeFor[*order]()},
	},
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// check compares a request for an order and its answer with the document.
func check(c *openapitest.Contract, query, request string, status int, answer string) error {
	header := http.Header{"Content-Type": {jsonType}}
	r := must(http.NewRequest(http.MethodPut, "/orders/7?"+query, strings.NewReader(request)))
	r.Header = header
	_, err := c.Check(&http.Response{Request: r, StatusCode: status, Header: header}, []byte(answer))
	return err
}

func TestAnswersFitTheirTypes(t *testing.T) {
	c := must(openapitest.Parse(must(shop.Document())))
	least := order{Foreign: &Foreign{}, Lines: []httpjson.Encoded[price]{}}
	full := order{
		Foreign: &Foreign{1, []string{"a"}, map[string]int{"b": 2}}, Name: "n", ID: 1 << 63, Next: 2, At: time.Unix(1, 0), Age: time.Second, Bytes: []byte{0},
		Host: netip.IPv6Loopback(), Fields: []byte(`"{}"`), Parent: &least, Lines: []httpjson.Encoded[price]{[]byte(`{"euros":1.5}`)}, Secret: "s", Untyped: 1,
	}
	for _, o := range []order{least, full} {
		if err := check(c, "timeout=1s", `{"count":9,"ids":[1,"2"],"note":""}`, 200, string(must(httpjson.Encode(o)))); err != nil {
			t.Error(err)
		}
	}
	if err := check(c, "unknown=1", `[]`, 400, string(httpjson.Invalid("wrong").Encode())); err != nil {
		t.Error(err)
	}
}

func TestDifferencesAreSeen(t *testing.T) {
	c := must(openapitest.Parse(must(shop.Document())))
	const request, answer = `{"count":1}`, `{"name":"","id":"1","valid":1,"parent":null,"lines":[],"list":null,"counts":null}`
	if err := check(c, "", request, 200, answer); err != nil {
		t.Fatal(err)
	}
	for _, change := range [][2]string{
		{`"id":"1"`, `"id":1`}, {`"valid":1`, `"valid":"1"`}, {`"name":""`, `"name":1`}, {`"name":"",`, ``}, {`{`, `{"Secret":"",`},
		{`[]`, `null`}, {`[]`, `[{"cents":1}]`}, {`{`, `{"at":"today",`}, {`{`, `{"fields":[],`}, {`"parent":null`, `"parent":{}`},
	} {
		if check(c, "", request, 200, strings.Replace(answer, change[0], change[1], 1)) == nil {
			t.Errorf("an answer with %s for %s fits", change[1], change[0])
		}
	}
	for _, wrong := range []string{`{}`, `{"count":10}`, `{"count":1,"ids":[]}`, `{"count":1,"other":1}`} {
		if check(c, "", wrong, 200, answer) == nil {
			t.Errorf("the request %s fits", wrong)
		}
	}
	if check(c, "other=1", request, 200, answer) == nil || check(c, "", request, 201, answer) == nil || check(c, "", request, 404, answer) == nil {
		t.Error("another parameter or status fits")
	}
}

type selfWritten struct{}

func (selfWritten) MarshalJSON() ([]byte, error) { return []byte("0"), nil }

func TestWrongTablesAreRefused(t *testing.T) {
	type price struct{}
	for says, o := range map[string]Operation{
		"a name of its own": {Name: "putOrder"},
		"X-Other":           {Name: "other", Headers: "X-Other"},
		"StandsFor":         {Name: "other", Answer: reflect.TypeFor[selfWritten]()},
		"has no JSON":       {Name: "other", Answer: reflect.TypeFor[chan int]()},
		"both be Price":     {Name: "other", Answer: reflect.TypeFor[price]()},
	} {
		o.Pattern = "GET /other"
		if _, err := (API{Operations: []Operation{shop.Operations[0], o}}).Document(); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want an error with %q", err, says)
		}
	}
}

func TestDocumentNamesItsServer(t *testing.T) {
	if document := string(must(shop.Document())); !strings.Contains(document, `"servers":[{`) {
		t.Errorf("linters refuse a document without servers: %s", document)
	}
}
