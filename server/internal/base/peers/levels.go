package peers

import (
	"context"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
)

// This fails to compile unless clusters, the realm and the directory formats have the same newest level.
// A new cluster begins at the level of its realm, and one feature announces both.
const _, _ = -uint(cluster.NewestLevel - store.NewestLevel), -uint(cluster.NewestLevel - catalog.NewestLevel)

// FeatureLevel names a replicated level: see store.Level and catalog.Level.
func FeatureLevel(level uint32) Feature { return Feature(fmt.Sprintf("level/%d", level)) }

// featureHeld takes the place of level 1 in the answer of a server that holds the level. Release 0.3.0 then takes
// the server for an earlier one, so its leaders respect the hold too. Later levels never rise by themselves.
const featureHeld Feature = "level/1/held"

// featureRaised is in the answer of a server that has or had a replica above level 0.
const featureRaised Feature = "level/1/raised"

// announces reports whether a server with these features knows f.
func announces(list []Feature, f Feature) bool {
	return slices.Contains(list, f) || slices.Contains(list, featureHeld) && f == FeatureLevel(1)
}

// ownFeatures returns what this server announces now.
func (ps *Peers) ownFeatures() []Feature {
	list := slices.Clone(features)
	if ps.Raised.Load() {
		return append(list, featureRaised)
	}
	if v := ps.View(); ps.HoldLevel && (v == nil || len(ps.Holding(v)) > 0) {
		list[slices.Index(list, FeatureLevel(1))] = featureHeld
	}
	return list
}

// Holding returns the names of the servers that hold a realm at level 0. The last answer of a server counts, also
// while it is down.
//
// No server holds the level once any group has had level 1. The way back is closed then, and a hold would keep a
// cluster that is formed again from its own state.
func (ps *Peers) Holding(v *catalog.View) []string {
	if v.Level > 0 || len(ps.RaisedOn(v)) > 0 {
		return nil
	}
	return ps.announcing(v, featureHeld, ps.HoldLevel)
}

// RaisedOn returns the names of the servers that are known to have had a replica above level 0.
func (ps *Peers) RaisedOn(v *catalog.View) []string {
	return ps.announcing(v, featureRaised, ps.Raised.Load())
}

// announcing returns the names of the servers that announce f, in order. own says whether this server does.
func (ps *Peers) announcing(v *catalog.View, f Feature, own bool) (names []string) {
	if own {
		names = append(names, ps.process.Name)
	}
	for _, srv := range v.Servers {
		if srv.Name != ps.process.Name && ps.Announced.has(srv.ID, f) {
			names = append(names, srv.Name)
		}
	}
	slices.Sort(names)
	return names
}

// OfferedLevel returns the highest level with which the server at an address would begin a realm. An empty
// address stands for this server.
func (ps *Peers) OfferedLevel(ctx context.Context, address string) (level uint32, err error) {
	list := ps.ownFeatures()
	if address != "" {
		ctx, cancel := context.WithTimeout(ctx, AskTimeout)
		defer cancel()
		if list, err = featuresCall.AskAt(ctx, ps, address, None{}); err != nil && !IsRefusal(err) { // release 0.1.0 does not know the question
			return 0, err
		}
	}
	for slices.Contains(list, FeatureLevel(level+1)) {
		level++
	}
	return level, nil
}

// LackLevel returns the error that names the servers which have not announced a level, or nil if all
// have. what names the thing that needs the level.
func (ps *Peers) LackLevel(ctx context.Context, level uint32, servers map[uint64]string, what string) *fault.Fault {
	names := ps.Lacking(ctx, FeatureLevel(level), servers, AskAlways)
	if len(names) == 0 {
		return nil
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT,
		"%s needs level %d, and these servers run an earlier release or have never answered: %s; start or upgrade them first", what, level, strings.Join(names, ", "))
}
