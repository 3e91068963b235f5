// Package greedy measures what one greedy client costs a cluster and its other clients.
//
// This package is not offered to users, and may change in any version.
//
// The client opens thousands of connections to a server that the test has started on
// loopback, and uses each of them badly in another way: see waste.go. It speaks the public
// protocol, over sockets of its own, because the real client does not behave like that. It has a
// process of its own with the lowest priority: in reality it has its own machine, too.
//
// The test of guards is here, too. It misuses every route of a server that has 1 GiB, and needs Linux. docs/internals/guards.md describes it.
//
//	go test -tags integration ./integration/greedy        the small forms
//	make greedy                                    10,000 connections, and the rate of a bystander
//	make guards                                    the long form of the test of guards
//	make unguarded                                 each of its kinds against a server without the guard
//	make polls                                     10,000 waiting receives of the data API
package greedy
