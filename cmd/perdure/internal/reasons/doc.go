// Package reasons says what each reason of an error means, and what to do about it.
//
// The table is the source of perdure explain and of docs/reference/errors.md. After a change, write the page again:
//
//	go test ./cmd/perdure/internal/reasons -update
package reasons
