// Package versions runs the last release beside this version, and opens the data of all releases. The programs run as real processes:
//
//	.ci/run versions      builds the programs, and runs the tests
//	go test -tags versions ./integration/versions -old PROGRAM -new PROGRAM -run Rolling
//
// The flag -old names the program of the last release, and -new that of this version. Give both as absolute paths.
// testdata has files that the releases have written. No test runs the program of a release before the last one.
package versions
