// Package ops is the operators' HTTP listener. It bounds and ends requests, gives every answer its
// protective headers, and checks the host that a request names. Package server gives it the routes.
package ops
