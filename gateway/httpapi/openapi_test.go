package httpapi

import (
	"bytes"
	"sync"
	"testing"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/gateway/openapi/openapitest"
)

// contract is the OpenAPI document. Visitors compare their requests and answers with it.
var contract = sync.OnceValue(func() *openapitest.Contract { return must(openapitest.Parse(must(describe()))) })

func TestOpenAPIHasEveryRoute(t *testing.T) {
	if names := contract().Names(); len(names) != len(routes) {
		t.Errorf("%d routes, and the operations %q", len(routes), names)
	}
	if document := must(describe()); !bytes.Equal(must(httpjson.Encode(document)), document) {
		t.Error("the document changes on its way to the caller")
	}
}
