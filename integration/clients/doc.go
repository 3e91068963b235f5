// Package clients tests the packages for Python and TypeScript against real servers, as users install them.
//
// The tests need Python, Node.js and HAProxy, so they have the build tag clients. The script in this folder
// installs the tools, builds the packages, and passes its arguments to go test:
//
//	integration/clients/run -run TestFlights -flights 20000 -v
package clients
