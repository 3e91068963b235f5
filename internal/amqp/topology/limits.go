package topology

// Limits of a virtual host. Every gateway keeps the whole topology in memory. Beyond a limit, a method fails with the code 406.
const (
	MaxQueues = 100_000
	// MaxBytes bounds all entries together. Each counts with its size and entryCost, so about 450,000 bindings fit.
	MaxBytes = 256 << 20
	// MaxRouterBytes bounds what the router builds for all bindings. It refuses only new bindings: release 0.4.0 may have stored more,
	// and the consumers of such a topology must still begin.
	MaxRouterBytes = 128 << 20
	// MaxArguments bounds the table of one queue, exchange or binding.
	MaxArguments = 64 << 10
	// MaxPolicies bounds the patterns that a declaration tries. It includes the operator policies.
	MaxPolicies = 1000
	// MaxPriority is the highest x-max-priority, as in RabbitMQ.
	MaxPriority = 255
)

const (
	// entryCost is about what the indexes take for an entry.
	entryCost = 512
	// maxPolicyBytes lets all policies fit into one transaction. The entry of each queue has a copy of its definition.
	maxPolicyBytes = 2 << 20
	maxPattern     = 32 << 10
	maxDefinition  = 2 << 10
	// stepKeys and stepBytes bound the changes of an Editor, which must fit into one transaction.
	stepKeys  = 1000
	stepBytes = 4 << 20
)
