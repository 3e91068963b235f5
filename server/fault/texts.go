package fault

import (
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/store"
)

// Plain returns the text of an error without the name of package cluster, which would read as a
// cluster's.
func Plain(err error) string { return strings.ReplaceAll(err.Error(), "cluster: ", "") }

// ForceRefused is the refusal of a forced quorum.
func ForceRefused(format string, args ...any) error {
	return Newf(perdurepb.Reason_REASON_FORCE_REFUSED, format, args...)
}

// SuspendedText says that a cluster is suspended, and what ends that.
func SuspendedText(name string) string {
	return "cluster " + name + " is suspended; perdure cluster resume ends that"
}

// Damaged is the error for a batch that cannot be read from this server's log.
func Damaged(f *store.Found, err error) error {
	return Newf(perdurepb.Reason_REASON_CORRUPT, "the batch of message %v in log entry %d is damaged on this server: %v; ask another server", f.First, f.Index, err)
}

// StaticDurable is the refusal to delete a durable of the definition.
func StaticDurable(store, name string) *Fault {
	return Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "durable %s of store %s belongs to the realm definition, so only a definition without it deletes it: perdure realm edit; "+
		"perdure durable purge deletes its messages", name, store)
}
