package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// Raised is the result of [Client.RaiseLevel].
type Raised struct {
	Cluster string `json:"cluster,omitempty"` // empty for the realm group
	Before  uint32 `json:"before"`            // the lowest level that a part of the cluster had
	Level   uint32 `json:"level"`
}

// RaiseLevel raises the realm group to the newest level if cluster is empty. Otherwise it raises a cluster with all
// its parts to the level of the realm. A level says which corrections of replicated behaviour are in force. Releases that do not
// know the level cannot open the group's data afterwards: see docs/operate/upgrading.md.
//
// If a server does not know the level, the error names it. RaiseLevel may be called again.
func (a *Client) RaiseLevel(ctx context.Context, cluster string) (*Raised, error) {
	r, err := route.Ask(ctx, a.router, "raise the level", route.Repeats,
		route.RPC(perdurepb.AdminClient.RaiseLevel, &perdurepb.RaiseLevelRequest{Cluster: cluster}))
	if err != nil {
		return nil, err
	}
	return &Raised{Cluster: cluster, Before: r.Before, Level: r.Level}, nil
}

// RaiseLevels raises the realm group, and then every cluster. If a server of any group does not know
// the level, it raises nothing. A cluster that fails does not stop the others.
// With an error, it returns the groups that have the level already.
func (a *Client) RaiseLevels(ctx context.Context) ([]Raised, error) {
	s, err := a.Status(ctx)
	if err != nil {
		return nil, err
	}
	newest := uint32(1)
	for _, server := range s.Servers {
		newest = max(newest, server.NewestLevel)
	}
	var old []string
	for _, server := range s.Servers {
		if server.Version != "" && server.NewestLevel < newest {
			old = append(old, server.Name)
		}
	}
	if len(old) > 0 {
		return nil, clienterr.Refusal(client.ErrInvalidArgument, nil,
			"nothing was changed: these servers run a release that does not know level %d: %s; upgrade them first",
			newest, strings.Join(old, ", "))
	}
	realm, err := a.RaiseLevel(ctx, "")
	if err != nil {
		return nil, err
	}
	var led, unled []string // a cluster without a leader may use up the time, so it comes last
	for _, c := range s.Clusters {
		switch {
		case c.PartOf != "":
		case c.Leader == "":
			unled = append(unled, c.Name)
		default:
			led = append(led, c.Name)
		}
	}
	done := []Raised{*realm}
	var failures []error
	for _, name := range append(led, unled...) {
		r, err := a.RaiseLevel(ctx, name)
		if err == nil {
			done = append(done, *r)
			continue
		}
		if failures = append(failures, fmt.Errorf("cluster %s: %w", name, err)); ctx.Err() != nil {
			break
		}
	}
	return done, errors.Join(failures...)
}
