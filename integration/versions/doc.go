// Package versions has the tests of releases 0.1.0 to 0.4.0 beside this version. They run
// the programs as real processes:
//
//	.ci/run versions      builds the programs, and runs the tests
//	go test -tags versions ./integration/versions -old OLD -previous PREVIOUS -third THIRD -last LAST -new NEW -run Rolling
//
// The flags name the programs of 0.1.0, 0.2.0, 0.3.0, 0.4.0 and this version. testdata has files that the
// releases have written.
package versions
