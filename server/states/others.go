package states

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

// stateAge is another server's answer about a cluster: its newest state that can be
// loaded, and what is wrong with newer ones.
type stateAge struct {
	savedAt
	Found bool     `json:"found"`
	Hash  string   `json:"hash"` // of the state
	Busy  bool     `json:"busy"` // it is still reading its files, and the other fields are empty
	Bad   []string `json:"bad"`

	Stopped string `json:"stopped,omitempty"` // the hash of the state with which the server has stopped; see stopped.go
}

// savedAt says when a state was saved. It has the fields of its manifest.
type savedAt struct {
	Time      int64  `json:"time"`
	Applied   uint64 `json:"applied"`
	ClusterID string `json:"cluster_id,omitempty"`
	Epoch     uint64 `json:"epoch,omitempty"`
	Term      uint64 `json:"term,omitempty"`
}

// compare is positive if a is later than b. From level 2 on, the time of a cluster may fall, so its log orders its states.
func (a savedAt) compare(b savedAt) int {
	switch {
	case a.ClusterID != "" && a.ClusterID == b.ClusterID:
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Applied, b.Applied))
	case (a.ClusterID == "") != (b.ClusterID == ""):
		return cmp.Compare(a.ClusterID, b.ClusterID) // a state without an id is from before the level rose
	}
	return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Applied, b.Applied))
}

// compare is positive if a is of a later state than b, and 0 if both are of the same
// state: the servers of a cluster save the same state, but at different moments.
func (a stateAge) compare(b stateAge) int {
	switch {
	case a.Found != b.Found && a.Found:
		return 1
	case a.Found != b.Found:
		return -1
	case a.Hash == b.Hash:
		return 0
	}
	return a.savedAt.compare(b.savedAt)
}

// loadedState tells other servers which state was loaded, because they may have it too.
type loadedState struct {
	Cluster string `json:"cluster"`
	Hash    string `json:"hash"`
	savedAt
}

// markOlder renames the files of the loaded state and of older ones. Otherwise a later
// start could load them over newer data.
func (s *States) markOlder(m loadedState) {
	loaded := stateAge{Found: true, savedAt: m.savedAt, Hash: m.Hash}
	want := s.wanted(m.Cluster)
	if m.savedAt != (savedAt{}) {
		want = ""
	}
	list, _ := s.filesWith(m.Cluster, want)
	for _, f := range list {
		if f.age().compare(loaded) > 0 || ParseName(f.name).Kind == OldSite {
			continue
		}
		s.dropNote(f.name)
		if _, err := s.dir.markLoaded(f.name); err != nil {
			s.options.Logger.Warn("a loaded state file was not renamed", "file", f.name, "err", err)
		}
	}
}

// OnSaved answers AskSaved of another server, with the newest state of a cluster that
// this server could load.
func (l *StartLoads) OnSaved(body []byte) ([]byte, error) {
	var cluster string
	if err := json.Unmarshal(body, &cluster); err != nil {
		return nil, err
	}
	var age stateAge
	c := l.cluster(cluster)
	if l.concerns(c) {
		if found := l.ask(cluster); found != nil {
			age = found.file.age()
			age.Bad = found.bad
		} else {
			age.Busy = true
		}
	}
	if c != nil {
		age.Stopped = l.s.stoppedWith(c).age().Hash
	}
	return json.Marshal(age)
}

// cluster returns the present view of a cluster, or nil.
func (l *StartLoads) cluster(name string) *catalog.ClusterView {
	v, _ := l.s.options.Realm()
	if v == nil {
		return nil
	}
	return v.Cluster(name)
}

// OnLoaded handles TellLoaded of another server, which has loaded a state or resumed the cluster.
func (l *StartLoads) OnLoaded(body []byte) error {
	var m loadedState
	if err := json.Unmarshal(body, &m); err != nil {
		return err
	}
	c := l.cluster(m.Cluster)
	if c == nil {
		return nil
	}
	if l.concerns(c) || l.s.hasNote(c) {
		l.s.markOlder(m)
	}
	return nil
}

const (
	// savedPatience is how long a server waits for others that may have a newer state.
	savedPatience = 10 * time.Second
	// savedAgain is the delay before it asks a server again.
	savedAgain = 200 * time.Millisecond
	// loadedAgain is the delay before it tells a server again that a state was loaded.
	loadedAgain = time.Second
)

// better returns the replica whose server has a newer state than own, or 0 if there is
// none. It also returns what is wrong with states of other servers. It ignores servers
// that do not answer in time.
func (l *StartLoads) better(ctx context.Context, t *Target, own *savedFile) (replica uint64, bad []string) {
	best := own.age()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	patience := time.AfterFunc(savedPatience, cancel)
	defer patience.Stop()
	for _, svc := range t.Cluster.Services {
		if best.Found && t.Cluster.StateHash != "" {
			break // there is only one state with which this epoch may begin
		}
		if svc.ServerName == l.s.options.Server {
			continue
		}
		age, _ := l.askOther(ctx, t, svc, patience)
		bad = append(bad, age.Bad...)
		if age.Found && age.compare(best) > 0 {
			best, replica = age, svc.ReplicaID
		}
	}
	return replica, bad
}

// askOther asks a server which state it has, and repeats the question while that server
// reads its files.
func (l *StartLoads) askOther(ctx context.Context, t *Target, svc catalog.ServiceView, patience *time.Timer) (_ stateAge, answered bool) {
	body, _ := json.Marshal(t.Cluster.Name) // a string is JSON
	for {
		var age stateAge
		answer, err := l.options.AskSaved(ctx, svc.ServerID, body)
		if err == nil {
			err = json.Unmarshal(answer, &age)
		}
		if err == nil && !age.Busy {
			return age, true
		}
		if err == nil {
			patience.Reset(savedPatience)
		}
		select {
		case <-ctx.Done():
			l.s.options.Logger.Warn("a server does not say whether it has a saved state", "cluster", t.Cluster.Name, "of", svc.ServerName, "err", err)
			return stateAge{}, false
		case <-time.After(savedAgain):
		}
	}
}

// tell tells another server which state was loaded, so that it does not load it later.
// It repeats the call until that server has answered or this one stops.
func (l *StartLoads) tell(ctx context.Context, server uint64, m loadedState) {
	body, _ := json.Marshal(m) // strings and numbers always encode
	for tries := 0; ; tries++ {
		err := l.options.TellLoaded(ctx, server, body)
		if err == nil || ctx.Err() != nil {
			return
		}
		if tries == 0 {
			l.s.options.Logger.Info("a server is not told yet that its saved state was loaded", "cluster", m.Cluster, "to", server, "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(loadedAgain):
		}
	}
}
