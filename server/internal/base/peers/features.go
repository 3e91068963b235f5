package peers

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

	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
)

// A Feature is something that all members of a group must support before one of them
// may use it, such as a new command of a replicated state machine: a member that does
// not know the command would stop. Names are never reused.
type Feature string

// The features, and what they stand for. The list features must have each of them.
const (
	FeatureAdoptDurable Feature = "store/adopt-durable"   // store.AppendAdoptDurable
	FeatureRelay        Feature = "server/relay"          // calls that another server relays
	FeatureReadmit      Feature = "cluster/readmit"       // new replicas in place of those that may have forgotten
	featurePrefer       Feature = "realm/prefer"          // the key prefer of a service in the realm definition
	FeatureFormAgain    Feature = "cluster/form-again"    // catalog.FormAgain
	FeatureResize       Feature = "cluster/resize"        // catalog.Apply with Resize, catalog.Resized
	FeatureChangeCore   Feature = "realm/change-core"     // catalog.ChangeCore, catalog.CoreChanged
	FeatureSecurity     Feature = "realm/security"        // the key security of the realm definition; catalog.PutUser, catalog.RemoveUser
	featureAudiences    Feature = "realm/audiences"       // the key audiences of an issuer; users whose name begins with '_'
	featureReaders      Feature = "cluster/readers"       // the key voter of a service; learners that stay in a group
	FeatureReadOnly     Feature = "realm/read-only"       // the key read_write of the realm definition; catalog.SetAccess, catalog.Switch, store.AppendAccess
	FeatureDurables     Feature = "store/durables"        // the extended state of package store; rules of durables in the realm definition
	featureClasses      Feature = "realm/storage-classes" // the key durability of a store; parts of clusters
	featureReach        Feature = "realm/endpoint-reach"  // the key durables of an endpoint
	FeatureRealmLock    Feature = "realm/lock"            // catalog.SetLock, catalog.Guarded
)

// KeyFeatures are the features that servers need to know realm.LaterKeys.
var KeyFeatures = map[string]Feature{
	"prefer": featurePrefer, "security": FeatureSecurity, "voter": featureReaders, "read_write": FeatureReadOnly,
	"rules": FeatureDurables, "durability": featureClasses, "audiences": featureAudiences, "durables": featureReach,
	"subjects":           FeatureLevel(uint32(catalog.LevelSubjects)),
	"operators":          FeatureLevel(uint32(catalog.LevelOperators)),
	"links":              FeatureLevel(uint32(catalog.LevelLinks)),
	"sites":              FeatureLevel(uint32(catalog.LevelSites)),
	"no-lead":            FeatureLevel(uint32(catalog.LevelServices)),
	"service-durability": FeatureLevel(uint32(catalog.LevelServices)),
	"unwanted":           FeatureLevel(uint32(catalog.LevelUnwanted)),
	"queues":             FeatureLevel(uint32(catalog.LevelQueues)),
	"refuse":             FeatureLevel(uint32(catalog.LevelQueues)),
	"amqp":               FeatureLevel(uint32(catalog.LevelAMQP)),
	"many-priorities":    FeatureLevel(uint32(catalog.LevelManyPriorities)),
	"quorum_defaults":    FeatureLevel(uint32(catalog.LevelQuorumDefaults)),
	"maps":               FeatureLevel(uint32(catalog.LevelIndependentMaps)),
	"compression":        FeatureLevel(uint32(catalog.LevelCompression)),
	"patterns":           FeatureLevel(uint32(catalog.LevelPatterns)),
	"tests":              FeatureLevel(uint32(catalog.LevelSafe)),
	"safe":               FeatureLevel(uint32(catalog.LevelSafe)),
}

// features are the features of this version. A server reports them when another asks
// (CallFeatures). Versions without that call answer that they do not know it.
var features = []Feature{
	FeatureAdoptDurable,
	FeatureReadmit,
	FeatureFormAgain,
	FeatureResize,
	featurePrefer,
	FeatureChangeCore,
	FeatureSecurity,
	featureAudiences,
	FeatureRealmLock,
	FeatureRelay,
	FeatureDurables,
	featureReaders,
	FeatureReadOnly,
	featureClasses,
	featureReach,
	FeatureLevel(1),
	FeatureLevel(2),
	FeatureLevel(3),
	FeatureLevel(4),
	FeatureLevel(5),
}

// AskTimeout bounds the wait for a server's answer about its features.
const AskTimeout = 2 * time.Second

// featuresFile remembers the last answer of each server, so that a server that is down does
// not keep the others from using what it knows.
const featuresFile = "features.json"

// Announced are the features that the other servers have announced, by server id.
type Announced struct {
	dir    string
	logger *slog.Logger

	mu    sync.Mutex
	known map[uint64][]Feature
	heard map[uint64]uint64 // the incarnation of each server that has answered last
}

func openAnnounced(dir string, logger *slog.Logger) *Announced {
	a := &Announced{dir: dir, logger: logger, known: map[uint64][]Feature{}, heard: map[uint64]uint64{}}
	data, err := os.ReadFile(filepath.Join(dir, featuresFile))
	if err == nil {
		err = json.Unmarshal(data, &a.known)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("the features of other servers are not remembered; they are asked again", "err", err)
		a.known = map[uint64][]Feature{}
	}
	return a
}

// Record records the answer of a server.
func (a *Announced) Record(server uint64, list []Feature) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.record(server, list)
}

// record is Record while mu is held.
func (a *Announced) record(server uint64, list []Feature) {
	if have, ok := a.known[server]; ok && slices.Equal(have, list) {
		return
	}
	a.known[server] = list
	data, err := json.Marshal(a.known)
	if err == nil {
		err = datadir.WriteFile(a.dir, featuresFile, data)
	}
	if err != nil {
		a.logger.Warn("the features of other servers are not remembered", "err", err)
	}
}

// Forget drops the answer of a server, as if it had never answered. Only tests call it.
func (a *Announced) Forget(server uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.known, server)
}

// Infer records that servers know f, because their cluster uses it: they have announced it to an
// earlier leader. That leader may have ended before this server asked it. A server's own answer
// comes first.
func (a *Announced) Infer(servers map[uint64]string, f Feature) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range servers {
		if _, answered := a.known[id]; !answered {
			a.known[id] = []Feature{f}
		}
	}
}

func (a *Announced) has(server uint64, f Feature) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return announces(a.known[server], f)
}

// HasHeard reports whether an incarnation of a server has answered. A later one may run another
// version.
func (a *Announced) HasHeard(server, incarnation uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.heard[server] == incarnation
}

func (a *Announced) hear(server, incarnation uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard[server] = incarnation
}

const featuresCall = Call[None, []Feature](CallFeatures)

func (ps *Peers) serveCalls() {
	featuresCall.Serve(ps, func(context.Context, None) ([]Feature, error) { return ps.ownFeatures(), nil })
	recallCall.Serve(ps, func(_ context.Context, servers []uint64) (map[uint64][]Feature, error) {
		return ps.Announced.answers(servers...), nil
	})
	shortageCall.Serve(ps, func(_ context.Context, m Shortage) (None, error) {
		ps.Shortages.Note(m, time.Now())
		return None{}, nil
	})
}

// inquire records the features of a server, and reports whether it has answered.
func (ps *Peers) inquire(ctx context.Context, server uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	known, err := ps.askFeatures(ctx, server)
	if err != nil && !IsRefusal(err) { // an earlier version does not know the question, and has no features
		return false
	}
	ps.Announced.Record(server, known)
	return true
}

// askFeatures also reaches a server that has only just registered. The view then has its id before
// the transport and the server itself know that id, so the call goes to its name and address.
func (ps *Peers) askFeatures(ctx context.Context, server uint64) ([]Feature, error) {
	known, err := featuresCall.Ask(ctx, ps, server, None{})
	v := ps.View()
	if v == nil || !errors.Is(err, peer.ErrUnknownPeer) && !errors.Is(err, peer.ErrIdentity) {
		return known, err
	}
	srv, ok := v.ServerByID(server)
	if !ok || srv.Peer == "" {
		return nil, err
	}
	return exchange[[]Feature](None{}, func(body []byte) ([]byte, error) {
		return ps.Transport.CallNamed(ctx, peer.Peer{Name: srv.Name, Address: srv.Peer}, CallFeatures, body)
	})
}

// Meet asks servers that have started since they were asked last. It does not wait.
func (ps *Peers) Meet(ctx context.Context, v *catalog.View) {
	ps.noteSites(v)
	for _, p := range ps.Transport.Peers() {
		if _, ok := v.ServerByID(p.Server); ok && p.Up && !ps.Announced.HasHeard(p.Server, p.Incarnation) && ps.meeting.Begin(p.Server) {
			ps.process.Go(func() {
				defer ps.meeting.End(p.Server)
				if ps.inquire(ctx, p.Server) {
					ps.Announced.hear(p.Server, p.Incarnation)
				}
			})
		}
	}
}

// Asking says which servers lacking asks before it decides. The last answer of a server counts if it is
// not asked, or does not answer.
type Asking int

const (
	// AskNever does not block.
	AskNever Asking = iota
	// AskBriefly asks only the servers that have not announced the feature, and does not wait long.
	AskBriefly
	// AskIfNeeded asks all servers if one has not announced the feature. So clients do not wait for a
	// server that is down.
	AskIfNeeded
	// AskAlways also notices a server that went back to an earlier version. A leader uses it before it
	// proposes a rare command.
	AskAlways
)

// Lack has the names of the servers that have not announced a feature, in order. They run an earlier
// version, or have never answered.
type Lack []string

// Until returns what must happen before the servers can use the feature, or "" if they can. It is for
// status and logs, after words such as "until" and "when".
func (l Lack) Until() string {
	if len(l) == 0 {
		return ""
	}
	return "these servers run, and run this version: " + strings.Join(l, ", ")
}

// Lacking returns those of some servers that have not announced f. servers has their names by id.
func (ps *Peers) Lacking(ctx context.Context, f Feature, servers map[uint64]string, how Asking) (names Lack) {
	knows := func(id uint64) bool { return id == ps.process.ServerID() || ps.Announced.has(id, f) }
	for id, name := range servers {
		if !knows(id) {
			names = append(names, name)
		}
	}
	if how == AskNever || len(names) == 0 && how != AskAlways {
		slices.Sort(names)
		return names
	}
	if how == AskBriefly {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, AskTimeout/8)
		defer cancel()
	}
	var asked []uint64
	for id := range servers {
		if id != ps.process.ServerID() && (how != AskBriefly || !knows(id)) {
			asked = append(asked, id)
		}
	}
	alive := Gather(slices.Values(asked), func(id uint64) (bool, error) { return ps.inquire(ctx, id), nil })
	if len(ps.Lacking(ctx, f, servers, AskNever)) > 0 {
		ps.recall(ctx, alive)
	}
	return ps.Lacking(ctx, f, servers, AskNever)
}

// lacks reports whether a server has answered, and has not named f.
func (a *Announced) lacks(server uint64, f Feature) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.answered(server) && !announces(a.known[server], f)
}

// answered reports whether the record of a server is more than Infer's. mu is held.
func (a *Announced) answered(server uint64) bool {
	list, ok := a.known[server]
	return ok && !slices.Equal(list, []Feature{FeatureDurables})
}

// KnownOlder returns those of some servers that have answered, and lack f. It returns an error if a server is up,
// and does not answer.
func (ps *Peers) KnownOlder(ctx context.Context, f Feature, servers map[uint64]string) (old []string, err error) {
	lacking := ps.Lacking(ctx, f, servers, AskAlways)
	for _, p := range ps.Transport.Peers() {
		switch name := servers[p.Server]; {
		case !slices.Contains(lacking, name):
		case p.Up && !ps.inquire(ctx, p.Server):
			return nil, fmt.Errorf("server %s has not said which release it runs", name)
		case ps.Announced.lacks(p.Server, f):
			old = append(old, name)
		}
	}
	slices.Sort(old)
	return old, nil
}
