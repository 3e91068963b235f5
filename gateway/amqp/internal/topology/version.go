package topology

import "github.com/perdure/perdure/gateway/amqp/internal/wire"

const (
	// Version is the newest version of the entries that this program understands. The package's comment says how it rises.
	Version = 1
	// VersionKey is the key of the entry that has the version.
	VersionKey = "v/format"
	// firstVersion is the version of a topology without that entry.
	firstVersion = 1
)

func versionMembers(version *int64) []member { return []member{{"version", version}} }

// CheckVersion returns an error unless this program understands a virtual host whose VersionKey has this value. A missing entry has the value "".
// The error has the code that makes clients connect again.
func CheckVersion(virtualHost, value string) error {
	version := int64(firstVersion)
	if value != "" {
		decode(value, versionMembers(&version))
	}
	switch {
	case version < firstVersion:
		return wire.Errorf(wire.ConnectionForced,
			"the topology of vhost '%s' has no readable version in its key %s; upgrade Perdure, or restore a backup", virtualHost, VersionKey)
	case version > Version:
		return wire.Errorf(wire.ConnectionForced, "the topology of vhost '%s' has version %d, and this Perdure understands only up to version %d; "+
			"upgrade it, or use a newer server", virtualHost, version, Version)
	}
	return nil
}

// StateVersion gives the topology its entry for the version, if it has none. It never changes the version.
func (e *Editor) StateVersion() {
	if e.entries[VersionKey] == "" {
		e.put(VersionKey, encode(versionMembers(new(int64(firstVersion)))))
	}
}
