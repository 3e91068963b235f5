// Package apitest is the rig for the tests of the admin API and the data API. It starts servers on a network in memory,
// and sends them requests. It compares each request and answer with the OpenAPI document of the API.
//
// This package is not offered to users, and may change in any version.
//
// The servers run in the bubble of the test. Only a test that calls another program asks for sockets.
// The package imports neither API: each test adds its own to the servers.
package apitest
