// Package promotion decides how a cluster continues when an operator promotes a site. It is a core: it
// knows only what the servers of that site have said about their stopped logs.
//
// This package is not offered to users, and may change in any version.
//
// It does not collect these answers, and it changes no log. Package server/internal/rpc/sites does the first, and
// cluster.BeginEra the second.
package promotion
