// Package ops has the HTTP listeners: that of operators, and that of the data API. A listener bounds and ends requests, gives
// every answer its protective headers, and checks the host that a request names. Package server gives it the routes.
//
// This package is not offered to users, and may change in any version.
package ops
