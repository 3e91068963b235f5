// Package sites has the handlers for a realm with a standby site: they list, switch, promote and release
// the sites. Package server/internal/rpc/recovery recovers the messages that a promotion has lost.
//
// This package is not offered to users, and may change in any version.
package sites
