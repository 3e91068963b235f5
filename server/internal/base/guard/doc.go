// Package guard stands before every gRPC call. It finds out who calls, checks the size and shape of each
// request, decides whether the realm permits it, and writes the audit log. It checks open streams again
// when the realm changes or credentials expire.
//
// This package is not offered to users, and may change in any version.
//
// The table in methods.go has one row for each method, and a server does not start without it. Handlers
// learn about their client from the context: see [CallerOf], [MayOn] and [StillMay]. A panic in a handler
// fails only that client's call.
package guard
