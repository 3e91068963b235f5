package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

// A feature is something that all members of a group must support before one of them
// may use it, such as a new command of a replicated state machine: a member that does
// not know the command would stop. Names are never reused.
type feature string

// The features, and what they stand for. The list features must have each of them.
const (
	featureAdoptDurable feature = "store/adopt-durable"   // store.AppendAdoptDurable
	featureRelay        feature = "server/relay"          // calls that another server relays
	featureReadmit      feature = "cluster/readmit"       // new replicas in place of those that may have forgotten
	featurePrefer       feature = "realm/prefer"          // the key prefer of a service in the realm definition
	featureFormAgain    feature = "cluster/form-again"    // catalog.FormAgain
	featureResize       feature = "cluster/resize"        // catalog.Apply with Resize, catalog.Resized
	featureChangeCore   feature = "realm/change-core"     // catalog.ChangeCore, catalog.CoreChanged
	featureSecurity     feature = "realm/security"        // the key security of the realm definition; catalog.PutUser, catalog.RemoveUser
	featureAudiences    feature = "realm/audiences"       // the key audiences of an issuer; users whose name begins with '_'
	featureReaders      feature = "cluster/readers"       // the key voter of a service; learners that stay in a group
	featureReadOnly     feature = "realm/read-only"       // the key read_write of the realm definition; catalog.SetAccess, catalog.Switch, store.AppendAccess
	featureDurables     feature = "store/durables"        // the extended state of package store; rules of durables in the realm definition
	featureClasses      feature = "realm/storage-classes" // the key durability of a store; parts of clusters
	featureReach        feature = "realm/endpoint-reach"  // the key durables of an endpoint
	featureRealmLock    feature = "realm/lock"            // catalog.SetLock, catalog.Guarded
)

// keyFeatures are the features that servers need to know realm.LaterKeys.
var keyFeatures = map[string]feature{"prefer": featurePrefer, "security": featureSecurity, "voter": featureReaders, "read_write": featureReadOnly, "rules": featureDurables, "durability": featureClasses, "audiences": featureAudiences, "durables": featureReach}

// featureLevel names a replicated level, of the clusters and of the catalog: see level.go.
func featureLevel(level uint32) feature { return feature(fmt.Sprintf("level/%d", level)) }

// features are the features of this version. A server reports them when another asks
// (callFeatures). Versions without that call answer that they do not know it.
var features = []feature{
	featureAdoptDurable,
	featureReadmit,
	featureFormAgain,
	featureResize,
	featurePrefer,
	featureChangeCore,
	featureSecurity,
	featureAudiences,
	featureRealmLock,
	featureRelay,
	featureDurables,
	featureReaders,
	featureReadOnly,
	featureClasses,
	featureReach,
	featureLevel(1),
}

// featurePatience bounds the wait for a server's answer about its features.
const featurePatience = 2 * time.Second

// featuresFile remembers the last answer of each server, so that a server that is down does
// not keep the others from using what it knows.
const featuresFile = "features.json"

// announced are the features that the other servers have announced, by server id.
type announced struct {
	dir    string
	logger *slog.Logger

	mu    sync.Mutex
	known map[uint64][]feature
	heard map[uint64]uint64 // the incarnation of each server that has answered last
}

func openAnnounced(dir string, logger *slog.Logger) *announced {
	a := &announced{dir: dir, logger: logger, known: map[uint64][]feature{}, heard: map[uint64]uint64{}}
	data, err := os.ReadFile(filepath.Join(dir, featuresFile))
	if err == nil {
		err = json.Unmarshal(data, &a.known)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("the features of other servers are not remembered; they are asked again", "err", err)
		a.known = map[uint64][]feature{}
	}
	return a
}

// record records the answer of a server.
func (a *announced) record(server uint64, list []feature) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if have, ok := a.known[server]; ok && slices.Equal(have, list) {
		return
	}
	a.known[server] = list
	data, err := json.Marshal(a.known)
	if err == nil {
		err = writeFile(a.dir, featuresFile, data)
	}
	if err != nil {
		a.logger.Warn("the features of other servers are not remembered", "err", err)
	}
}

// infer records that servers know f, because their cluster uses it: they have announced it to an
// earlier leader. That leader may have ended before this server asked it. A server's own answer
// comes first.
func (a *announced) infer(servers map[uint64]string, f feature) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range servers {
		if _, answered := a.known[id]; !answered {
			a.known[id] = []feature{f}
		}
	}
}

func (a *announced) has(server uint64, f feature) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Contains(a.known[server], f)
}

// hasHeard reports whether an incarnation of a server has answered. A later one may run another
// version.
func (a *announced) hasHeard(server, incarnation uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.heard[server] == incarnation
}

func (a *announced) hear(server, incarnation uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard[server] = incarnation
}

const featuresCall = peerCall[none, []feature](callFeatures)

func (s *Server) servePeers() {
	featuresCall.serve(s, func(context.Context, none) ([]feature, error) { return features, nil })
	shortageCall.serve(s, func(_ context.Context, m shortage) (none, error) {
		s.shortages.note(m, time.Now())
		return none{}, nil
	})
}

// inquire records the features of a server, and reports whether it has answered.
func (s *Server) inquire(ctx context.Context, server uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, featurePatience)
	defer cancel()
	known, err := featuresCall.ask(ctx, s, server, none{})
	if err != nil && !isRefusal(err) { // an earlier version does not know the question, and has no features
		return false
	}
	s.announced.record(server, known)
	return true
}

// meet asks servers that have started since they were asked last. It does not wait.
func (s *Server) meet(ctx context.Context, v *catalog.View) {
	for _, p := range s.transport.Peers() {
		if _, ok := v.ServerByID(p.Server); ok && p.Up && !s.announced.hasHeard(p.Server, p.Incarnation) && s.meeting.begin(p.Server) {
			s.wg.Go(func() {
				defer s.meeting.end(p.Server)
				if s.inquire(ctx, p.Server) {
					s.announced.hear(p.Server, p.Incarnation)
				}
			})
		}
	}
}

// serversOf returns the servers of a cluster's services.
func serversOf(c *catalog.ClusterView) map[uint64]string {
	servers := make(map[uint64]string, len(c.Services))
	for _, s := range c.Present() {
		servers[s.ServerID] = s.ServerName
	}
	return servers
}

// asking says which servers lacking asks before it decides. The last answer of a server counts if it is
// not asked, or does not answer.
type asking int

const (
	// askNever does not block.
	askNever asking = iota
	// askBriefly asks only the servers that have not announced the feature, and does not wait long.
	askBriefly
	// askIfNeeded asks all servers if one has not announced the feature. So clients do not wait for a
	// server that is down.
	askIfNeeded
	// askAlways also notices a server that went back to an earlier version. A leader uses it before it
	// proposes a rare command.
	askAlways
)

// lack has the names of the servers that have not announced a feature, in order. They run an earlier
// version, or have never answered.
type lack []string

// until returns what must happen before the servers can use the feature, or "" if they can. It is for
// status and logs, after words such as "until" and "when".
func (l lack) until() string {
	if len(l) == 0 {
		return ""
	}
	return "these servers run, and run this version: " + strings.Join(l, ", ")
}

// lacking returns those of some servers that have not announced f. servers has their names by id.
func (s *Server) lacking(ctx context.Context, f feature, servers map[uint64]string, how asking) (names lack) {
	knows := func(id uint64) bool { return id == s.serverID() || s.announced.has(id, f) }
	for id, name := range servers {
		if !knows(id) {
			names = append(names, name)
		}
	}
	if how == askNever || len(names) == 0 && how != askAlways {
		slices.Sort(names)
		return names
	}
	if how == askBriefly {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, featurePatience/8)
		defer cancel()
	}
	var wg sync.WaitGroup
	for id := range servers {
		if id != s.serverID() && (how != askBriefly || !knows(id)) {
			wg.Go(func() { s.inquire(ctx, id) })
		}
	}
	wg.Wait()
	return s.lacking(ctx, f, servers, askNever)
}

// lacks reports whether a server has answered, and has not named f.
func (a *announced) lacks(server uint64, f feature) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	list, answered := a.known[server]
	return answered && !slices.Contains(list, f) && !slices.Equal(list, []feature{featureDurables}) // infer records that
}

// knownOlder returns those of some servers that have answered, and lack f. It returns an error if a server is up,
// and does not answer.
func (s *Server) knownOlder(ctx context.Context, f feature, servers map[uint64]string) (old []string, err error) {
	lacking := s.lacking(ctx, f, servers, askAlways)
	for _, p := range s.transport.Peers() {
		switch name := servers[p.Server]; {
		case !slices.Contains(lacking, name):
		case p.Up && !s.inquire(ctx, p.Server):
			return nil, fmt.Errorf("server %s has not said which release it runs", name)
		case s.announced.lacks(p.Server, f):
			old = append(old, name)
		}
	}
	slices.Sort(old)
	return old, nil
}
