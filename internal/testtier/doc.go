// Package testtier tells a test how much time it may take. Build tags choose the tier:
//
//	go test ./...                 the quick tier
//	go test -tags long ./...      also the long tests; .ci/run runs these two tiers
//	go test -tags long,soak ./... the same tests with large sizes
//
// No file of a test has these tags, so every build and every linter sees all tests.
package testtier
