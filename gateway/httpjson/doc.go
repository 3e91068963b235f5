// Package httpjson has the JSON that the admin API and the data API share: parameters, messages, pages and
// errors. docs/http-api.md describes these conventions for users.
//
// The package knows no routes and no users.
package httpjson
