// Package amqp has no code. The packages below it define how a virtual host of AMQP is stored, and they do no I/O.
//
// The gateway, the server, the recovery, the importer and the commands all read that form. If two of them disagreed, one could delete a queue's
// messages while the other still serves the queue. So each name and each key has one declaration. Stored data has them, so they never change.
//
// # Stores
//
// A virtual host is three ordinary stores in one cluster, so one transaction can change all three. realm.VirtualHost defines their settings.
//
//	amqp.shop           the messages, with a shared durable for each queue and each dead-letter buffer
//	amqp-topology.shop  the map "topology", with an entry for each queue, exchange, binding, consumer, policy and gateway
//	amqp-letters.shop   the durable "letters", with the dead letters that no gateway has routed yet
//
// # A queue
//
// A queue is an entry and a durable. Its id connects them, and a queue that is declared again gets a new id. For the queue orders:
//
//	tej7m2ec6e-2         the id: the gateway that has declared the queue, and a serial number
//	q/tej7m2ec6e-2       the key of the entry, whose value is an AMQP table with the whole name and the arguments
//	orders#tej7m2ec6e-2  the durable
//	q.tej7m2ec6e-2       the field of a message that the durable matches
//
// A gateway creates the durable first, and then the entry. It routes a message, and stores it with one such field for each of its queues.
// The other fields of a message belong to the gateway. To delete a queue, a gateway marks the entry as gone, deletes the durable, and removes the entry.
//
// # A dead letter
//
// The leader moves a rejected or expired message to the store of letters. One gateway routes it from there, back into the store of messages.
// If the letter must wait for room or for a route, the gateway gives it to a dead-letter buffer. The messages of delayed exchanges wait in such a buffer too.
//
// # Packages
//
//	storename   the names of the three stores
//	queuename   ids, and the name, the field and the matcher of a queue's durable
//	deadletter  the name, the field and the matcher of a dead-letter buffer
//	topology    the keys and entries of the map, their versions, the arguments of queues, and the rules of changes
//	routing     the queues that the bindings choose for a message
//	wire        the encoding of tables and properties, and of the frames around them
//
// The console cannot import Go, so its file lib/vhosts.js has two patterns for the names of durables, and the prefix of the inner stores.
// Tests compare them with these packages.
package amqp
