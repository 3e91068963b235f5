// Package topology has the exchanges, queues, bindings and consumers of a virtual host, and the rules that change them. It does no I/O.
//
// A [Topology] is a copy of the entries of a map. An [Editor] turns methods into changes of these entries. The caller stores the changes in one
// transaction, on the condition that the map has not changed since. So all gateways agree on one order.
//
// # Entries
//
// A key is a letter, a slash and an id. An id is that of the gateway that has made the entry, a dash and a counter, so no key is used twice.
// A value is an AMQP table. A reader ignores fields that it does not know, and takes a missing one as zero.
//
//	d/GATEWAY  a gateway    server, answers
//	p/ID       a policy     name, operator, pattern, apply-to, priority, definition
//	x/ID       an exchange  name, type, durable, auto-delete, internal, args, policy, abandoned
//	q/ID       a queue      name, durable, auto-delete, door, connection (both only if it is exclusive), args, policy, uses, gone, unless, asked, abandoned,
//	                        dropped, governed, policy-name, operator-policy, definition, hindrance, inherited
//	b/ID       a binding    source, target, to-exchange, key, args; target is the id of a queue, or the name of an exchange
//	c/ID       a consumer   queue, door, connection, name (of the connection), channel, tag, exclusive, no-ack, prefetch, turn, asked
//
// The field "door" has the id of a gateway. The file keys.go declares all keys of the map, also those that are not entries.
//
// No entry refers to a missing one. A deleted queue stays as "gone" until its durable is deleted, and no dead letter from it or for it waits.
// A deletion with if-empty first sets "unless". The store then decides, and until then the queue is [Undecided].
// [ExclusiveConflict] explains "asked". The loss of a gateway sets "abandoned" instead of deleting a queue or an exchange.
// [Topology.Recent] explains the key v/recent, and [PoliciesKey] the key v/policies. The key v/queue-type has the default queue type in its field "type".
//
// # Versions
//
// The key v/format has a table with the field "version". Without that key the version is 1.
// A new field or letter needs no new version if a gateway that ignores it still acts correctly.
//
// Any other change needs one. A gateway raises the version in the transaction that first uses the new form, or in an earlier one. It puts v/format
// before the other keys, and changes or deletes the keys "head" and "routes". An older gateway then stops serving the virtual host: see [CheckVersion].
//
// Version 2 adds policies, the default queue type, and the delayed and hash exchanges. A topology gets it with the first of these: see [Editor.RaiseVersion].
// That transaction deletes "head", and the head has the key "head2" from then on.
package topology
