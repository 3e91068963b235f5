package statefile

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/perdure/perdure/message"
)

// Manifest describes the content of a file. It is the first block, so that it can be
// read without the rest of the file.
type Manifest struct {
	Cluster    string `json:"cluster"`
	Revision   uint64 `json:"realm_revision"`
	Definition string `json:"definition,omitempty"` // of the cluster, as the realm had it
	Epoch      uint64 `json:"epoch"`                // of the cluster
	Term       uint64 `json:"term"`
	Applied    uint64 `json:"applied"`      // the log entry at which the state was taken
	Time       int64  `json:"cluster_time"` // of that entry, nanoseconds since 1970
	// Extended means that the state has durables or pages that release 0.1.0 does not know. It
	// says that a later version wrote the file, because it does not know this member.
	Extended bool `json:"extended,omitempty"`
	// Level is the replicated level of the state. A cluster must have it before it loads the file.
	Level uint32 `json:"level,omitempty"`
	// ClusterID is the same in all states of one cluster of one realm, from level 2 on. Time does not order these: it may fall.
	ClusterID string `json:"cluster_id,omitempty"`
	// LastToken is the last token of a lock or group, from level 1 on. It may be ahead of Time.
	LastToken uint64 `json:"last_token,omitempty"`
	// Histories are those of the stores whose ids have jumped, or were restored. The keys are names.
	Histories map[string]History `json:"histories,omitempty"`
	// IndependentMaps has the names of those maps, by store.
	IndependentMaps map[string][]string `json:"independent_maps,omitempty"`
	// Lineages are those of the stores, by name. The state with which an epoch begins has them, and after release 0.5.0 also that of a suspended cluster.
	Lineages map[string]uint64 `json:"lineages,omitempty"`
	Summary
}

// History says where the ids of a store do not simply continue.
type History struct {
	Forks  []Fork     `json:"forks,omitempty"`  // the oldest first
	Reused message.ID `json:"reused,omitempty"` // the first id after those of a restored file
}

// Fork is a jump in the ids of a store. The ids between Last and Epoch name lost messages, or none.
type Fork struct {
	Last        message.ID `json:"last_id"`
	Epoch       uint16     `json:"epoch"`
	LastSession uint64     `json:"last_session"` // the store has nothing of later sessions from before the fork
}

// Summary is the part of a manifest that is computed from the records.
type Summary struct {
	StateHash   string         `json:"state_hash"`
	LastSession uint64         `json:"last_session"` // id of the session opened last
	Sessions    uint64         `json:"sessions"`
	Stores      []StoreSummary `json:"stores"`
}

// StoreSummary describes a store in a manifest.
type StoreSummary struct {
	Name     string           `json:"name"`
	Epoch    uint16           `json:"epoch"`
	LastID   message.ID       `json:"last_id"`
	Batches  uint64           `json:"batches"`
	Messages uint64           `json:"messages"` // in these batches
	Bytes    uint64           `json:"bytes"`    // of these batches
	Durables []DurableSummary `json:"durables"`
}

// DurableSummary describes a durable in a manifest.
type DurableSummary struct {
	Name    string `json:"name"`
	Kind    string `json:"kind"`
	Dynamic bool   `json:"dynamic,omitempty"`
	Pending uint64 `json:"pending"`
	Matched uint64 `json:"matched"`
	Acked   uint64 `json:"acked"`
	Counted uint64 `json:"counted,omitempty"` // messages with a delivery count
}

// Totals adds up the numbers of all stores.
func (s *Summary) Totals() (batches, messages, bytes, pending uint64) {
	for i := range s.Stores {
		st := &s.Stores[i]
		batches, messages, bytes = batches+st.Batches, messages+st.Messages, bytes+st.Bytes
		for _, d := range st.Durables {
			pending += d.Pending
		}
	}
	return batches, messages, bytes, pending
}

func (m *Manifest) encode() ([]byte, error) {
	b, err := json.MarshalIndent(m, "", " ")
	if err == nil && (len(b) > maxManifest || bytes.Count(b, comma) > maxMembers) {
		err = fmt.Errorf("statefile: the manifest has %d bytes and %d members, at most %d and %d are allowed",
			len(b), bytes.Count(b, comma), maxManifest, maxMembers)
	}
	return b, err
}

// maxMembers bounds the commas in a manifest. An element of a list takes a few bytes as
// text, but a hundred times as much in memory.
const maxMembers = 1 << 20

var comma = []byte(",")

// decodeManifest refuses unknown members, because they may change the meaning of the
// others.
func decodeManifest(b []byte) (*Manifest, error) {
	if n := bytes.Count(b, comma); n > maxMembers {
		return nil, fmt.Errorf("%d members, at most %d are allowed", n, maxMembers)
	}
	m := new(Manifest)
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(m); err != nil {
		return nil, err
	}
	if d.More() {
		return nil, fmt.Errorf("something follows the manifest")
	}
	return m, nil
}
