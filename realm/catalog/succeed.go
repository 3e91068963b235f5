package catalog

import (
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// A realm group that is formed again continues a record that may be old. Later revisions and ids
// are lost, but servers that were down still know them. The realm must not assign them again, and
// these servers must take its next view for the newer one. So all counters leap.
//
// The record does not say how far they had come, also not whether the group was formed again from
// the same record before. So they leap at least to a value that grows with the time.

const (
	// leapBegin is the time at which that value is 0: the beginning of 2026, in seconds since 1970.
	leapBegin = 1767225600
	// idsPerSecond is how fast it grows for ids. For revisions, it grows by one each second.
	idsPerSecond = 1 << 10
	// skippedReplicas is the leap of each cluster's replica ids, of which there are few.
	skippedReplicas = 1 << 7
	// skippedEpochs is the leap of the epochs that stores get when their cluster is formed again. It
	// covers 16 such events in the lost revisions.
	skippedEpochs = 1 << 7
)

// Succeed returns the state in which a realm group begins again that continues a view, and its
// pages. now is the time in nanoseconds since 1970.
func (v *View) Succeed(now int64) (*View, map[string][]byte, error) {
	m, err := v.machine()
	if err != nil {
		return nil, nil, err
	}
	for _, c := range m.clusters {
		leapCluster(c)
		m.put(clusterKey(c.GetId()), c)
	}
	seconds := leapSeconds(now)
	m.leap(now, seconds, seconds*idsPerSecond)
	return m.View(), m.pages, nil
}

// machine returns a new machine with the state of the view.
func (v *View) machine() (*Machine, error) {
	m := New()
	for _, p := range v.pages {
		if err := m.LoadPage([]byte(p.key), p.value); err != nil {
			return nil, err
		}
	}
	return m, m.Loaded(0)
}

func leapSeconds(now int64) uint64 { return uint64(max(0, now/int64(time.Second)-leapBegin)) }

func leapCluster(c *statepb.CatalogCluster) {
	leapReplicas(c, skippedReplicas)
	c.EpochBase = min(c.GetEpochBase()+skippedEpochs, math.MaxUint16)
}

func leapReplicas(c *statepb.CatalogCluster, by uint64) {
	if c.GetLastReplica()+by < MaxReplica-skippedReplicas { // otherwise the cluster needs the rest
		c.LastReplica += by
	}
}

// Forced reports whether the realm group was ever formed again. Only then can a server know a
// revision that the realm has lost.
func (v *View) Forced() bool { return v.meta().GetLastServer() >= skippedIDs }

// Passed reports whether the realm has assigned the id of a cluster, or has leapt over it. If it
// has not, the view is older than the cluster.
func (v *View) Passed(cluster uint64) bool {
	return cluster >= FirstCluster && cluster <= v.meta().GetLastCluster()
}

// PassedReplica is Passed for the id of a replica in a cluster of the view.
func (v *View) PassedReplica(cluster, replica uint64) bool {
	page := &statepb.CatalogCluster{}
	v.read(clusterKey(cluster), page)
	return replica <= page.GetLastReplica()
}

// NeverDefined reports whether a cluster is from before the realm group was formed again from a
// record without any definition. Such a realm counts its revisions from 1 again, so the revisions
// that the cluster knows are not those of the history.
func (v *View) NeverDefined(cluster uint64) bool {
	return cluster < skippedIDs && v.Revision <= skippedRevisions && v.Forced()
}

func (v *View) meta() *statepb.CatalogMeta {
	meta := &statepb.CatalogMeta{}
	v.read(metaKey, meta)
	return meta
}

// read decodes a page, if the view has it.
func (v *View) read(key string, into proto.Message) {
	if i, ok := slices.BinarySearchFunc(v.pages, key, func(p page, key string) int { return strings.Compare(p.key, key) }); ok {
		_ = proto.Unmarshal(v.pages[i].value, into) // a machine has written or loaded the page
	}
}

// MovedAfter reports whether the last move of the store came after a revision, and before any leap of the revisions.
func (s *StoreView) MovedAfter(revision uint64) bool {
	return s.MovedFrom != 0 && s.CreatedRevision > revision && s.CreatedRevision-revision < skippedRevisions/2
}
