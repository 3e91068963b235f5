// Package testtier tells a test how much time it may take. Build tags choose the tier:
//
//	go test ./...                 the quick tier
//	go test -tags long ./...      also the long tests; .ci/run runs these two tiers
//	go test -tags long,soak ./... the same tests with large sizes
//
// A package that has only long tests puts the tag on its files instead of calling Long.
package testtier
