// Package httpapi serves the admin API over HTTP and JSON. docs/reference/admin-api.md describes it for users.
//
// This package is not offered to users, and may change in any version.
//
// The package is a user of package client. For each request, it asks its server who the sender is, and
// connects a client to that server, within the process and in the sender's name. The server relays calls
// that another server must answer. So permissions, the audit log, retries during an election and the
// reasons of errors are those of gRPC.
//
// Only for work that is not a call, such as parsing a definition or creating the directory of a backup,
// the package asks the server for a permission first.
//
// The package keeps the sessions of browsers in memory. It keeps no passwords.
package httpapi
