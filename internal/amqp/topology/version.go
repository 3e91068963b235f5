package topology

import "github.com/perdure/perdure/internal/amqp/wire"

const (
	// Version is the newest version of the entries that this program understands. The package's comment says how it rises.
	Version = 2
	// firstVersion is the version of a topology without VersionKey.
	firstVersion = 1
)

func versionFields(version *int64) []entryField { return []entryField{{"version", version}} }

// CheckVersion returns an error unless this program understands a virtual host whose VersionKey has this value. A missing entry has the value "".
// The error has the code that makes clients connect again.
func CheckVersion(virtualHost, value string) error {
	version := int64(firstVersion)
	if value != "" {
		decode(value, versionFields(&version))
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
		e.put(VersionKey, encode(versionFields(new(int64(firstVersion)))))
	}
}

// Raised reports whether a value of VersionKey has a version above the first one.
func Raised(value string) bool {
	version, _ := wire.Table(value).Get("version").Int()
	return version > firstVersion
}

// Raised reports whether the topology has a version above the first one.
func (t *Topology) Raised() bool { return Raised(t.entries[VersionKey]) }

// RaiseVersion prepares the topology for an entry of version 2. It must come after all other checks of an operation.
func (e *Editor) RaiseVersion() {
	if !e.Raised() {
		e.put(VersionKey, encode(versionFields(new(int64(Version)))))
	}
}

// FirstChanges returns the least that the first change of a topology stores.
func FirstChanges() Changes {
	e := New("").Edit("", nil)
	e.StateVersion()
	e.MarkRecent()
	return e.Finish()
}
