// Package greedy measures what one greedy client costs a cluster and its other clients.
//
// This package is not offered to users, and may change in any version.
//
// The client opens thousands of connections to a server that the test has started on
// loopback, and uses each of them badly in another way: see waste.go. It speaks the public
// protocol, over sockets of its own, because the real client does not behave like that. It has a
// process of its own with the lowest priority: in reality it has its own machine, too.
//
//	go test -tags long ./integration/greedy        a small form, in seconds
//	make greedy                                    10,000 connections
//	make polls                                     10,000 waiting receives of the data API
package greedy
