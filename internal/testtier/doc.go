// Package testtier tells a test how much time it may take. A build tag chooses the tier:
//
//	go test ./...                    the plain tests
//	go test -tags integration ./...  also the long tests, and those that start whole servers
//
// The further tag soak gives the same tests large sizes. CONTRIBUTING.md says where a new test belongs.
package testtier
