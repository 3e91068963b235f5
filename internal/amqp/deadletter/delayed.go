package deadletter

const (
	// DelayedName is the durable with the messages of all delayed exchanges. No queue can have that name.
	DelayedName = "amq.delayed"
	// delayedID has the form of a queue's id, but no gateway makes it.
	delayedID = "0000000000-0"

	// FieldDelayedBy has the name of the exchange that routes a delayed message when it is due.
	FieldDelayedBy = "delayed_by"
	// FieldKept marks a delayed message that must not be dropped without a route. An import and a recovery set it,
	// because its bindings may return later than the message.
	FieldKept = "kept"
)

// Delayed returns the buffer with the name DelayedName.
func Delayed() Buffer { return Buffer{ID: delayedID, FromID: delayedID, From: DelayedName, Kept: true} }

// HasDelayed reports whether the buffer has messages of delayed exchanges. Unless it is [Delayed], they are due, and wait for room or for a route.
func (b Buffer) HasDelayed() bool { return b.FromID == delayedID }
