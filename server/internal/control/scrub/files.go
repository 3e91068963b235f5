package scrub

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// A service starts only if its engine opens, and if its server starts. The server needs the engine of the realm group, and
// its small files. So the verdict on a service includes all these files. For example, a damaged table in the engine sync
// is also a problem of each async service beside it.

// filesAgain is how soon a server checks its files again while one is damaged.
const filesAgain = 10 * time.Minute

// fileState is what the checks of files have found.
type fileState struct {
	reports  map[realm.Durability]raftlog.FileReport // the verdict on each engine
	restored string                                  // names the files of the last repair
	at       time.Time                               // of that repair
}

// startNeeds returns the engines that a service needs at a start.
func startNeeds(h *hosted.Member) []realm.Durability {
	return slices.Compact([]realm.Durability{datadir.RealmMode, h.Durability})
}

// verifyFiles checks the files of some engines, and returns how many it has written again.
func (m *Mender) verifyFiles(ctx context.Context, modes []realm.Durability, pace func(bytes int) error) (restored uint64, err error) {
	engines := m.Engines.Opened()
	for _, d := range modes {
		if engines[d] == nil {
			continue
		}
		before := m.reportOf(d)
		r, err := engines[d].VerifyFiles(ctx, pace)
		if err == nil && d == datadir.RealmMode && !r.Displaced {
			err = m.verifySmallFiles(&r)
		}
		restored += uint64(len(r.Restored))
		m.tellRestored(r.Restored)
		if err != nil {
			return restored, err
		}
		m.keepReport(d, before, r)
	}
	return restored, nil
}

// restoreSegments writes deleted segments again. They cannot wait for a check of all files: their records end with this process.
func (m *Mender) restoreSegments() {
	for d, engine := range m.Engines.Opened() {
		r, _ := engine.RestoreSegments() // the next look tries again
		m.tellRestored(r.Restored)
		if before := m.reportOf(d); hasDamage(r) && !hasDamage(before) {
			m.keepReport(d, before, r)
		}
	}
}

// verifySmallFiles adds the files outside the engines to a report. A start can do without the others there.
func (m *Mender) verifySmallFiles(r *raftlog.FileReport) error {
	for _, restore := range []func() (string, error){m.Realm.RestoreIdentity, m.Realm.Seats.Restore, m.Engines.RestoreCopies} {
		switch path, err := restore(); {
		case raftlog.Inconclusive(err):
			return err
		case err != nil:
			r.Damaged = append(r.Damaged, err.Error())
		case path != "":
			r.Restored = append(r.Restored, path)
		}
	}
	return nil
}

func (m *Mender) tellRestored(paths []string) {
	if len(paths) == 0 {
		return
	}
	m.Process.Logger.Warn("missing or damaged files are repaired", "files", firstOf(paths))
	m.Process.Events.Add(eventlog.Repaired, "", "server %s has repaired a missing or damaged file: %s", m.Process.Name, firstOf(paths))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.files.restored, m.mu.files.at = firstOf(paths), time.Now()
}

// keepReport records the verdict on an engine, and tells of new damage. before is the verdict from the beginning of the check.
func (m *Mender) keepReport(d realm.Durability, before, r raftlog.FileReport) {
	m.mu.Lock()
	was := m.mu.files.reports[d]
	if hasDamage(was) && !hasDamage(before) && !hasDamage(r) {
		r = was // a faster check has found damage that came after this one had read the file
	}
	m.mu.files.reports[d] = r
	damaged := slices.ContainsFunc(slices.Collect(maps.Values(m.mu.files.reports)), hasDamage)
	m.mu.Unlock()
	if hasDamage(r) && !hasDamage(was) {
		what := cmp.Or(firstOf(r.Damaged), "an entry in the journal of the engine "+d.String())
		m.Process.Logger.Error("data that a start needs is damaged", "what", what)
		m.Process.Events.Add(eventlog.Damaged, "", "server %s cannot repair data that its next start needs: %s", m.Process.Name, what)
	}
	if damaged != m.notes.get(ofServer).Broken && !r.Displaced {
		m.notes.change(ofServer, func(n *note) { n.Broken = damaged })
		m.notes.save()
	}
}

func hasDamage(r raftlog.FileReport) bool { return len(r.Damaged)+len(r.Endangered) > 0 }

// firstOf returns the first line of a list, and counts its other items.
func firstOf(list []string) string {
	if len(list) == 0 {
		return ""
	}
	first, _, _ := strings.Cut(strings.ToValidUTF8(list[0], "?"), "\n")
	if len(list) > 1 {
		return fmt.Sprintf("%s, and %d more", first, len(list)-1)
	}
	return first
}

func (m *Mender) reportOf(d realm.Durability) raftlog.FileReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.files.reports[d]
}

// obstacle says what would keep a service from starting again, or "". It leaves out the entries in named, which have their own advice.
func (m *Mender) obstacle(h *hosted.Member, named []raftlog.Damage) string {
	var all []string
	for _, d := range startNeeds(h) {
		r := m.reportOf(d)
		all = append(all, r.Damaged...)
		for _, copyID := range slices.Sorted(maps.Keys(r.Endangered)) {
			switch index := r.Endangered[copyID].FencingEntry(); {
			case index == 0:
			case copyID == catalog.RealmGroup || datadir.ClusterOf(copyID) == catalog.RealmGroup:
				all = append(all, fmt.Sprintf("entry %d of the realm's log", index))
			case copyID == h.Copy && !slices.ContainsFunc(named, func(d raftlog.Damage) bool { return d.Index == index }):
				all = append(all, fmt.Sprintf("entry %d of its log", index))
			}
		}
	}
	return firstOf(all)
}

// restoredLately names the files that the server has written again, as long as the status mentions them.
func (m *Mender) restoredLately() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.mu.files.at) >= warnFor {
		return ""
	}
	return m.mu.files.restored
}

// filesDue reports whether the check of the files in the background must begin. last is when the previous one ended, or zero.
func (m *Mender) filesDue(started, last time.Time) bool {
	damaged := m.notes.get(ofServer).Broken
	for d := range datadir.Modes {
		if hasDamage(m.reportOf(d)) {
			damaged = true
		}
	}
	switch {
	case damaged:
		return time.Since(last) >= filesAgain
	case last.IsZero():
		return time.Since(started) >= firstAfter
	}
	return time.Since(last) >= verifyEvery
}
