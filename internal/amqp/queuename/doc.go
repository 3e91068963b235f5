// Package queuename has the names under which a virtual host keeps its queues. Stored data has them, so they never change.
//
// The queue orders with the id tej7m2ec6e-2 has the durable orders#tej7m2ec6e-2, which wants the messages with the field q.tej7m2ec6e-2.
// A name alone does not prove that a queue exists. Only the topology knows that.
package queuename
