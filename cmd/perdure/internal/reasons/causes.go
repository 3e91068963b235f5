package reasons

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/perdure/perdure/internal/cause"
)

var causes = []struct{ name, reason, means string }{
	{cause.StoreLimit, "STORE_FULL", "the store is at its `message_limit` or `byte_limit`"},
	{cause.DurableLimit, "STORE_FULL",
		"a durable is at one of its [limits](../develop/durables.md#limits). The error's `durable` names it. For too many durables, see `durable-count`"},
	{cause.Reserve, "STORE_FULL", "the store is at a limit, and its reserve for workers has no room either"},
	{cause.DurableCount, "STORE_FULL", "the store has as many dynamic durables, or as many with costly matchers, as it may have"},
	{cause.PublishKeys, "STORE_FULL", "the store has as many [publish keys](../develop/go.md#publish-keys) as it may have"},
	{cause.Disk, "STORE_FULL", "the cluster lacks [disk space](../operate/failures.md#full-disks)"},
	{cause.Memory, "STORE_FULL", "a server of the cluster lacks [memory](../operate/failures.md#a-server-is-short-of-memory)"},
	{cause.ConfinedEndpoint, "PERMISSION_DENIED", "the request reads the whole store, and the endpoint reaches only some durables"},
	{cause.PartlyPromoted, "SITE_REFUSED", "the promotion has happened, but a cluster does not serve yet"},
	{cause.DeliveryGone, "CONFLICT",
		"a message that the transaction acknowledges is not pending any more, so no further try can succeed. In Go, it is `ErrDeliveryGone`"},
}

// ownRemedies has the causes for which the remedy of their reason would be wrong.
var ownRemedies = map[string]string{
	cause.DurableCount:     "Delete unused durables, or raise the limit that the text names",
	cause.PublishKeys:      "Wait, or publish batches under one key",
	cause.ConfinedEndpoint: "Name one of the endpoint's durables, or use another endpoint",
	cause.DeliveryGone:     "Stop working on the message",
}

// findCause is Find for the letters of a cause.
func findCause(name string) (Reason, bool) {
	for _, c := range causes {
		if letters(c.name) == name {
			r, ok := Find(c.reason)
			r.Means, r.Do = c.means, cmp.Or(ownRemedies[c.name], r.Do)
			return r, ok
		}
	}
	return Reason{}, false
}

// causesSection returns the last section of docs/reference/errors.md.
func causesSection() string {
	var rows strings.Builder
	for _, c := range causes {
		fmt.Fprintf(&rows, "| `%s` | `%s` | %s |\n", c.name, c.reason, c.means)
	}
	return "\n## Causes\n\n" +
		"Some reasons cover several situations, and the error's **cause** tells them apart. It is `Cause` in Go, `causeCode` in TypeScript,\n" +
		"and `cause` in JSON, Python and the protocol.\n\n" +
		"| cause | reason | means |\n|---|---|---|\n" + rows.String() +
		"\nIf the cause is missing or unknown to your program, follow the reason. It is missing, for example, if the client had to repeat a\n" +
		"transaction that a full store had refused, or if a recovery finds no room.\n"
}
