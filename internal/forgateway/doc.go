// Package forgateway has the types of those calls of package client that only gateways may use.
//
// Programs outside this module cannot name these types, so they cannot come to depend on such a call.
// Add what a gateway needs here, as an argument or a result. Do not pass it in a context.
package forgateway
