// Package proxies finds the caller behind a load balancer. A proxy in the list of --trusted-proxies names the caller with
// the PROXY protocol, or in the header X-Forwarded-For. The package believes no other address.
//
// A forwarded address only tells callers apart: for the throttle, the audit log, lists and limits. It grants nothing.
// Code that grants something to an address must ask [Of] first.
package proxies
