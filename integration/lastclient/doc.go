// Package lastclient runs the external tests of the last release's Go client against this version. They use
// only offered packages, so they are programs that were written for that release:
//
//	.ci/run lastclient
//	go test -tags versions ./integration/lastclient -source FOLDER -run 'TestLastClient/client/TestStandby$'
//
// The flag names the source of the release. The table differences lists the tests that fail, with the reasons.
package lastclient
