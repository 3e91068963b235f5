// Package integration has the tests of the whole system with real processes. They
// kill, pause, stop and wipe servers, cut their connections, disturb their disks, and
// send them garbage, while clients work.
// Afterwards they check what the clients saw.
//
//	go test -tags integration ./integration -timeout 1h
//	go test -tags integration ./integration -run Kill -kills 100 -timeout 0
//	go test -tags integration ./integration -run NoElection -minute -timeout 0
//	go test -tags integration ./integration -run Consumed -stream-gb 10 -timeout 0
//	go test -tags integration ./integration -run Pending -pending 1000000 -timeout 0
//
// -keep DIR keeps the data and the logs of all servers.
//
// Package harness starts the servers and checks what clients saw. Package chaos lets
// random faults overlap. Package sim simulates the same system in one goroutine,
// with faults that cannot be provoked in real processes.
package integration
