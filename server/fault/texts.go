package fault

import (
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/store"
)

// Plain returns the text of an error without the name of package cluster, which would read as a
// cluster's.
func Plain(err error) string { return strings.ReplaceAll(err.Error(), "cluster: ", "") }

// SiteRefused is the refusal to switch, promote or release a site.
func SiteRefused(format string, args ...any) error {
	return Newf(perdurepb.Reason_REASON_SITE_REFUSED, format, args...)
}

// NoSuchSite is the error for a name that none of the realm's sites has.
func NoSuchSite(name string, sites []string) error {
	if len(sites) == 0 {
		return Newf(perdurepb.Reason_REASON_NO_SUCH_SITE, "the realm has no site %q, because its definition lacks the key sites", name)
	}
	return Newf(perdurepb.Reason_REASON_NO_SUCH_SITE, "the realm has no site %q; its sites are %s and %s", name, sites[0], sites[1])
}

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
