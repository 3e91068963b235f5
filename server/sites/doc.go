// Package sites has the handlers for a realm with a standby site: they list, switch and release the sites.
package sites
