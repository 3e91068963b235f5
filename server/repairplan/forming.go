package repairplan

import (
	"slices"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// A cluster that can have no leader any more is formed again, in its next epoch. Its services get new replica ids from the realm,
// and begin as those of a new cluster do. It then loads what the most advanced of the old replicas had. Its stores continue with higher
// ids: see package reconcile, fork.go.
//
// Invariant: the epoch begins with all that the servers which answer have confirmed. So all their replicas end before their logs are
// compared, and a source is passed over only if its data is damaged. A second server has the state before the realm names it.
//
// For example, two of three disks are lost. The third replica ends, its server saves the state, and another one copies the file.

// State is the state of a service that its server has saved. Servers send it to each other as JSON.
type State struct {
	StateHash string `json:"state_hash"`
	// File has the state in the state directory of the server. It is empty if the file was saved for an earlier epoch.
	File      string `json:"file,omitempty"`
	Suspended bool   `json:"suspended,omitempty"` // the cluster was
	// Unloaded says that damage ends the log before any load. So the saved state lacks the messages with which the epoch began.
	Unloaded bool `json:"unloaded,omitempty"`
	// Wanted says that the server was started with --load. It answers AskFinal.
	Wanted bool `json:"wanted,omitempty"`
	// Damaged says why the state can never be saved. After any other error it may be saved later.
	Damaged string `json:"damaged,omitempty"`
}

// Found is a state, and the seat whose server has it.
type Found struct {
	Seat uint64
	State
}

// Forming is the repair that begins the next epoch of a cluster. The shell gives it up if an action other than CopyState fails.
type Forming struct {
	Cluster *catalog.ClusterView
	Level   catalog.Level // of the realm
	Missing []uint64      // the seats that an operator has given up

	Newest    bool
	Members   Members
	SetAside  []uint64 // the Entry of each such action
	Finals    []State
	Saved     []Found
	Beginning *Found // its File is empty if no server has it
	Copied    bool
	CopyError error
}

// Next returns the next action.
func (f *Forming) Next() Action {
	c := f.Cluster
	there := slices.DeleteFunc(catalog.Seats(c.All()), func(seat uint64) bool { return slices.Contains(f.Missing, seat) })
	if !f.Newest { // in an earlier view the cluster has other replicas, and it would be formed without the data of the present ones
		return Action{Kind: CheckView}
	}
	if f.Members == nil {
		return Action{Kind: EndReplicas, Seats: there}
	}
	for _, seat := range there {
		if !f.Members[seat].Lost {
			return waitf("service %s has not ended its replica yet", c.Service(seat).Name)
		}
	}
	sources := Assess(c, f.Members).Sources
	if len(sources) == 0 {
		return f.withoutLog()
	}
	for _, source := range sources {
		at := slices.IndexFunc(f.Saved, func(s Found) bool { return s.Seat == source.Seat })
		switch {
		case !slices.Contains(f.SetAside, source.Last): // any log may be longer than that of the source
			return Action{Kind: SetAside, Entry: source.Last}
		case at < 0:
			held, doubt := heldByMajority(c, f.Members, source)
			return Action{Kind: SaveState, Seat: source.Seat, Entry: held, Doubt: doubt}
		case f.Saved[at].Damaged == "":
			return f.from(f.Saved[at])
		}
	}
	return waitf("the data of all services is damaged")
}

// from begins the epoch with the state that a source has saved.
func (f *Forming) from(saved Found) Action {
	if saved.Unloaded && f.Beginning == nil {
		return Action{Kind: AskBeginning}
	}
	if saved.Unloaded && f.Beginning.File != "" {
		saved = *f.Beginning
	}
	if saved.File != "" && !f.Copied { // without a file, it was copied for an earlier epoch
		return Action{Kind: CopyState, Seat: saved.Seat, State: saved.State}
	}
	holder := f.Cluster.Service(saved.Seat)
	stays := slices.ContainsFunc(f.Cluster.Services, func(svc catalog.ServiceView) bool { return svc.ServerID == holder.ServerID })
	if f.CopyError != nil && !stays {
		return waitf("no server of the next epoch has the state of service %s yet: %v", holder.Name, f.CopyError)
	}
	begin := f.begin(saved.StateHash, saved.Suspended, false)
	begin.Seat = saved.Seat
	return begin
}

// withoutLog begins the epoch without messages, with the state that the present one has not loaded, or with that of a shutdown.
func (f *Forming) withoutLog() Action {
	c := f.Cluster
	if !slices.Contains(f.SetAside, 0) {
		return Action{Kind: SetAside}
	}
	unloaded := c.StateHash != "" && len(c.LosslessSeats) == 0
	switch {
	case c.Durability != realm.Memory || c.HasSites() || unloaded:
		return f.begin(c.StateHash, c.Suspended, false)
	case len(f.Missing) > 0 || c.Resizing != 0: // an earlier final state may be loaded already, and its files renamed
		return f.begin("", c.Suspended, false)
	case f.Finals == nil:
		return Action{Kind: AskFinal}
	}
	hash, all := finalState(f.Finals)
	return f.begin(hash, c.Suspended, all && f.Level >= catalog.LevelLossless)
}

// finalState returns the hash of the saved state with which a majority of the voters has ended, or "". all says that every voter has.
func finalState(finals []State) (hash string, all bool) {
	votes, searches := map[string]int{}, false
	for _, final := range finals {
		searches = searches || final.Wanted
		votes[final.StateHash]++
		if 2*votes[final.StateHash] > len(finals) {
			hash = final.StateHash
		}
	}
	all = hash != "" && votes[hash] == len(finals)
	if searches && !all {
		return "", false // the leader looks for the newest file, which may be another one
	}
	return hash, all
}

func (f *Forming) begin(hash string, suspended, lossless bool) Action {
	c := f.Cluster
	return Action{Kind: BeginEpoch, Epoch: &catalog.FormAgain{
		Cluster: c.ID, Epoch: c.Epoch + 1, Missing: f.Missing, Replicas: c.Replicas(), StateHash: hash, Suspended: suspended, Lossless: lossless,
	}}
}

// heldByMajority returns the last entry of a source's log that a majority of the voters has, or 0. Every later leader had that entry,
// too. doubt is false if there was no later leader: a leader has its first entry on disk before it confirms anything, so there was none if
// all voters still have a log. See store.Machine.Doubt.
func heldByMajority(c *catalog.ClusterView, members Members, source lostquorum.Member) (held uint64, doubt bool) {
	var lasts []uint64
	for _, svc := range c.Services {
		m := members[svc.ReplicaID]
		doubt = doubt || m.Last == 0
		if m.Term == source.Term {
			lasts = append(lasts, m.Last)
		}
	}
	slices.Sort(lasts)
	if majority := len(c.Services)/2 + 1; len(lasts) >= majority {
		held = lasts[len(lasts)-majority]
	}
	return held, doubt
}
