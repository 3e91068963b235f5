package catalog

import statepb "github.com/perdure/perdure/api/state/v1"

// Skip prepares the state for a realm group that is formed again from it. Other core servers
// may have had newer definitions, which are lost. Some server may have seen these. So the
// present definition becomes a much later revision, and no lost id is assigned again. Logs of
// earlier releases have this command; this release uses [View.Succeed].
type Skip struct{}

const (
	skippedRevisions = 1 << 10
	skippedIDs       = 1 << 20
)

// Encode returns the command for the log.
func (Skip) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_Skip{Skip: &statepb.CatalogSkip{}}})
}

func (m *Machine) skip(stamp int64) Result {
	m.leap(stamp, 0, 0)
	return m.result(OK, "")
}

// counters returns the counters of ids.
func (m *Machine) counters() []*uint64 {
	return []*uint64{&m.meta.LastCluster, &m.meta.LastStore, &m.meta.LastDurable, &m.meta.LastEndpoint, &m.meta.LastServer}
}

// leap raises the revision and the counters of ids, at least to the given values.
func (m *Machine) leap(stamp int64, revision, id uint64) {
	for _, last := range m.counters() {
		*last = max(*last+skippedIDs, id)
	}
	if n := len(m.revisions); n > 0 {
		newest := m.revisions[n-1]
		newest.Number = max(newest.Number+skippedRevisions, revision)
		newest.Stamp = stamp
		m.meta.Revision = newest.Number
		m.addRevision(newest)
	}
	m.putMeta()
}
