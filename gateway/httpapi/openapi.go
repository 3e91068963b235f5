package httpapi

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/gateway/openapi"
)

// describe returns the OpenAPI document of the routes.
func describe() (json.RawMessage, error) {
	api := openapi.API{
		Title: "Perdure admin API", Kinds: kinds,
		Description: "Administers a realm through any of its servers. " +
			"docs/reference/admin-api.md explains the routes, and docs/reference/routes.md has their permissions.",
	}
	for _, r := range routes {
		o := openapi.Operation{
			Name: r.name, Pattern: r.fullPattern(), Params: r.params, Headers: r.headers, Open: r.open, Answer: r.serve.answer,
		}
		if !r.open {
			o.Params += " timeout"
		}
		if r.takesDefinition() {
			o.Takes, o.Beside = yamlType, strings.TrimPrefix(r.params, "document!")
		}
		if r.long {
			o.Gives = linesType
		}
		if r.serve.answer == nil {
			o.Gives = profileType
		}
		api.Operations = append(api.Operations, o)
	}
	document, err := api.Document()
	if err == nil {
		document, err = httpjson.Encode(document)
	}
	return slices.Clip(document), err // requests share it
}

func getOpenAPI(_ context.Context, c *call) (json.RawMessage, error) { return c.api.document() }
