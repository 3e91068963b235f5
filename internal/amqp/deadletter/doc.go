// Package deadletter names the durables in which the dead letters of a virtual host wait.
//
// A buffer is a dynamic durable beside those of the queues. It has letters that died in one queue, and wait for room in one other queue, or for a route.
// Its name says all that. So a list of durables is enough to count the waiting letters of each queue, and a buffer outlives the loss of both queues.
//
//	letters:FROM:TO:FROM-ID:TO-ID:ID         for example letters:jobs:parked:k3-2:k3-1:k3-9
//	letters:FROM:TO:FROM-ID:TO-ID:ID:kept    under at-least-once
//
// FROM and TO are escaped as in the query of a URL. So a name has no #, which the durable of each queue has.
//
// The messages of delayed exchanges wait in the buffer [Delayed]. So guards, imports and recoveries treat them as they treat waiting letters.
package deadletter
