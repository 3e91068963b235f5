// Package reconcile has the loop that makes this server match the realm. Each pass claims and starts the
// services that the newest view gives this server, stops those that it has lost, runs the repairs, and
// proposes the definition to the clusters that this server leads. Only this loop changes the table of
// services.
//
// This package is not offered to users, and may change in any version.
package reconcile
