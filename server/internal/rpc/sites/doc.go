// Package sites has the handlers for a realm with a standby site: they list, switch, promote and release
// the sites, and export and recover what a promotion has lost.
//
// This package is not offered to users, and may change in any version.
package sites
