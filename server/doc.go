// Package server is one Perdure process. It reads the configuration, opens three listeners (clients by gRPC,
// other servers by frames, operators by HTTP), and builds, starts and stops the parts that do the work. Each part
// is a package below this one; ARCHITECTURE.md has their map. parts.go shows what each part may touch.
//
// A [Gateway] lets the admin API make calls within the process, in the name of its user.
//
// # Guarantees
//
//   - Without TLS, a configuration may listen only on loopback, unless it says that it is insecure.
//   - Every gRPC call passes package guard, which identifies its client and checks the permissions.
//   - Every error has a reason and a status code, and tells whether a retry can help.
//   - A server that stops first hands its leadership over, and names the next leader to its clients.
//   - Close joins every goroutine that Open started.
package server
