// Package clients tests the packages for Python and TypeScript against real servers, as users install them.
//
// TestPromises plays each guarantee of docs/internals/guarantees.md through every door, also those of the Go client, plain HTTP and AMQP.
// promises_test.go, queues_test.go and amqp_test.go have the scenarios, and doors_test.go says what the driver of a door must do.
// states_test.go has a second table: every door with its default settings, in every state of the servers.
// meanings_test.go has a third: matchers, starts, versions and times through Go, the commands, HTTP and both packages.
// TestRuntimes runs the package for TypeScript on workerd and Deno.
//
// The tests need Python, Node.js, HAProxy and nginx, so they have the build tag clients. The script in this folder
// installs the tools, builds the packages, and passes its arguments to go test:
//
//	integration/clients/run -run TestFlights -flights 20000 -v
//	integration/clients/run -run TestPromises -only 'poison/Python' -v
package clients
