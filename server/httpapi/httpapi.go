// Package httpapi forwards to gateway/httpapi, for programs that embed a server of release 0.4.0 or earlier.
//
// This package is not offered to users, and may change in any version.
//
// Deprecated: Use package embedded, whose servers have the admin API.
package httpapi

import (
	"github.com/perdure/perdure/gateway/httpapi"
	"github.com/perdure/perdure/server"
)

// API is the handler of /api/.
type API = httpapi.API

// Options configure the API.
type Options = httpapi.Options

// New returns the API of a server.
func New(g *server.Gateway, o Options) *API { return httpapi.New(g, o) }
