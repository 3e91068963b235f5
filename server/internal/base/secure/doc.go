// Package secure puts TLS on the connections of a server.
//
// This package is not offered to users, and may change in any version.
//
// While a realm changes to TLS, its servers must accept connections with and without TLS. A
// connection with TLS begins with another byte than every connection without it, so one
// listener can serve both.
package secure
