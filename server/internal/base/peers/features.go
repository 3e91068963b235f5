package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/store"
)

// A replica stops at a level that its server does not know. So a server asks the others for their levels before it raises one.
//
// Invariant: the realm rises to level 5 only if each of its servers has announced that level. The last answer of a server that is down counts.
//
// Example: s3 has answered with the levels 1 to 4, and is down. perdure realm upgrade names s3, until s3 has run with this version.

// A Feature is a name that a server announces.
type Feature string

// This fails to compile unless clusters, the realm and the directory formats have the same newest level.
const _, _ = -uint(cluster.NewestLevel - store.NewestLevel), -uint(cluster.NewestLevel - catalog.NewestLevel)

// FeatureLevel names a replicated level: see store.Level and catalog.Level.
func FeatureLevel(level uint32) Feature { return Feature(fmt.Sprintf("level/%d", level)) }

// named has the features from before the levels. This version asks for none of them, but a leader of release 0.6 does.
var named = []Feature{
	"store/adopt-durable", "cluster/readmit", "cluster/form-again", "cluster/resize", "realm/prefer", "realm/change-core", "realm/security",
	"realm/audiences", "realm/lock", "server/relay", "store/durables", "cluster/readers", "realm/read-only", "realm/storage-classes",
	"realm/endpoint-reach",
}

// featuresUpTo returns what a server announces that knows a level.
func featuresUpTo(newest uint32) []Feature {
	list := slices.Clone(named)
	for level := range newest {
		list = append(list, FeatureLevel(level+1))
	}
	return list
}

// newestLevel returns the highest level among some features, or 0.
func newestLevel(list []Feature) uint32 {
	level := uint32(cluster.NewestLevel)
	for level > 0 && !slices.Contains(list, FeatureLevel(level)) {
		level--
	}
	return level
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

// level returns the highest level in the last answer of a server, or 0.
func (a *Announced) level(server uint64) uint32 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return newestLevel(a.known[server])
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
	featuresCall.Serve(ps, func(context.Context, None) ([]Feature, error) { return featuresUpTo(ps.Level), nil })
	recallCall.Serve(ps, func(_ context.Context, servers []uint64) (map[uint64][]Feature, error) {
		return ps.Announced.answers(servers...), nil
	})
	shortageCall.Serve(ps, func(_ context.Context, m Shortage) (None, error) {
		ps.Shortages.Note(m, time.Now())
		return None{}, nil
	})
}

// inquire records the features of a server, and reports whether it has answered, if only to refuse the protocol.
func (ps *Peers) inquire(ctx context.Context, server uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	known, err := ps.askFeatures(ctx, server)
	if err != nil {
		return errors.Is(err, peer.ErrVersion)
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

// OfferedLevel returns the highest level that the server at an address knows.
func (ps *Peers) OfferedLevel(ctx context.Context, address string) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	list, err := featuresCall.AskAt(ctx, ps, address, None{})
	return newestLevel(list), err
}

// askAll asks some servers for their features, and reports for each whether it has answered.
func (ps *Peers) askAll(ctx context.Context, servers map[uint64]string) (answered map[uint64]bool) {
	others := maps.Clone(servers)
	delete(others, ps.process.ServerID())
	return Gather(maps.Keys(others), func(id uint64) (bool, error) { return ps.inquire(ctx, id), nil })
}

// LackLevel returns the error that names the servers which have not announced a level, or nil if all
// have. servers has their names by id, and what names the thing that needs the level.
func (ps *Peers) LackLevel(ctx context.Context, level uint32, servers map[uint64]string, what string) *fault.Fault {
	answered := ps.askAll(ctx, servers)
	ps.recall(ctx, answered)
	var names []string
	for id := range answered {
		if ps.Announced.level(id) < level {
			names = append(names, servers[id])
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
		"%s needs level %d, and these servers do not know it or have never answered: %s; start or upgrade them first", what, level, strings.Join(names, ", "))
}

// RefusesOlder returns the error that names the servers of UpWithout, or nil. what names the thing that needs the level.
func (ps *Peers) RefusesOlder(ctx context.Context, level uint32, servers map[uint64]string, what string) *fault.Fault {
	names := ps.UpWithout(ctx, level, servers)
	if len(names) == 0 {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
		"%s needs level %d, and these servers do not know it: %s; upgrade them first", what, level, strings.Join(names, ", "))
}

// UpWithout returns the names of those of some servers that are up, and do not announce a level now.
func (ps *Peers) UpWithout(ctx context.Context, level uint32, servers map[uint64]string) (names []string) {
	answered := ps.askAll(ctx, servers)
	connected := map[uint64]bool{}
	for _, p := range ps.Transport.Peers() {
		connected[p.Server] = p.Up
	}
	for id, answers := range answered {
		up := answers || connected[id]
		if up && ps.Announced.level(id) < level {
			names = append(names, servers[id])
		}
	}
	if ps.Level < level {
		names = append(names, ps.process.Name)
	}
	slices.Sort(names)
	return names
}
