package dataapi

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/perdure/perdure/gateway/openapi"
)

// describe returns the OpenAPI document of the routes.
func describe() (json.RawMessage, error) {
	api := openapi.API{
		Title: "Perdure data API", Kinds: kinds,
		Description: "Publishes, receives and settles messages, and keeps maps, through any server. docs/develop/http.md explains the routes.",
	}
	for _, r := range routes {
		o := openapi.Operation{
			Name: r.name, Pattern: r.pattern, Params: r.params, Headers: r.headers, Open: r.open,
			Answer: reflect.TypeOf(r.answer), Gives: r.gives, Tagged: r.tagged,
		}
		if !r.open {
			o.Params += " timeout"
		}
		if r.raw != "" {
			o.Takes, o.Beside = bytesType, r.raw
		}
		api.Operations = append(api.Operations, o)
	}
	return api.Document()
}

func getOpenAPI(_ context.Context, c *call) (any, error) {
	document, err := c.api.document()
	return encoded(slices.Clip(document)), err // requests share it, so none may append to it
}
