// Package admin has the calls with which operators manage a realm: its servers, clusters, sites, users and saved states.
// The commands and the admin API use it.
//
// A [Client] shares the connections of a [client.Client], and also has all methods of [client.Admin]:
//
//	_, err := admin.New(c).SuspendCluster(ctx, "main")
//
// This package is not offered to users, and may change in any version.
package admin
