// Package openapi describes an HTTP API in OpenAPI 3.1. The admin API and the data API use it.
//
// This package is not offered to users, and may change in any version.
//
// The document comes from the values that serve the requests: the table of routes, the [httpjson.Kind] of
// each parameter, and the Go type of each answer. It has names, types and limits. The manual explains them.
//
// The schema of an answer follows the rules of encoding/json and [httpjson.Encode], and two more:
//   - A list or map of an exported struct may be null. The APIs' own, unexported structs never have a nil one.
//   - The tag types, such as `types:"object string"`, replaces the JSON types of a field.
package openapi
