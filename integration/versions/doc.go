// Package versions has the tests of all releases beside this version. They run the programs as real processes:
//
//	.ci/run versions      builds the programs, and runs the tests
//	go test -tags versions ./integration/versions -releases FOLDER -new PROGRAM -run Rolling
//
// The folder has the program of each release, such as perdure-0.1.0. The flag -new names the program of this version.
// Give both as absolute paths. testdata has files that the releases have written.
//
// Some tests mix servers of two versions in one realm, or upgrade them. These tests run only with the last release,
// unless the flag -all-releases is set, as in make release-check.
package versions
