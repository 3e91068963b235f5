// Package httpjson has the JSON that the admin API and the data API share: parameters, messages, pages and
// errors. docs/reference/admin-api.md describes these conventions for users.
//
// This package is not offered to users, and may change in any version.
//
// The package knows no routes and no users.
package httpjson
