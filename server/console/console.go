// Package console forwards to gateway/console, for programs that embed a server of release 0.4.0 or earlier.
//
// This package is not offered to users, and may change in any version.
//
// Deprecated: Use package embedded, whose servers have the console.
package console

import (
	"net/http"

	"github.com/perdure/perdure/gateway/console"
)

// Handler serves the console at "/".
func Handler() http.Handler { return console.Handler() }
