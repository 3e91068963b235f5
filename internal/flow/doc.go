// Package flow decides how many messages a subscriber may hold, and which credit it gives its leader for that.
//
// This package is not offered to users, and may change in any version.
//
// It is a core: deliveries, settlements, limits and new streams go in, and frames come out. Package client runs it under the lock of
// a subscription, and so do the subscribers of the simulator.
package flow
