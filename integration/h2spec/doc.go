// Package h2spec checks the HTTP/2 of the lean transport with h2spec, a conformance suite.
//
// The suite expects a web server, so no server of gRPC passes all its cases. The lean transport must pass each one that
// grpc-go passes. The test downloads h2spec, at the version that tools/h2spec pins, so it has a build tag:
//
//	go test -tags h2spec ./integration/h2spec -v
package h2spec
