package httpapi

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

type clientList struct {
	Clients []client.ClientInfo `json:"clients"`
	listing
}

func listClients(ctx context.Context, c *call) (*clientList, error) {
	list, err := c.admin.Clients(ctx)
	if _, some := err.(interface{ Unwrap() []error }); err != nil && !some { // no server was asked
		return nil, err
	}
	return &clientList{pageOf(c, list), listing{len(list), warningsOf(err)}}, nil
}

type disconnection struct {
	Streams uint64 `json:"streams"`
}

func disconnectClient(ctx context.Context, c *call) (*disconnection, error) {
	streams, err := c.admin.DisconnectClient(ctx, c.name("client"), httpjson.Value[time.Duration](c.Params, "keep_out"))
	if err != nil {
		return nil, after(httpjson.Doubtful(err), &disconnection{streams}, streams > 0)
	}
	return &disconnection{streams}, nil
}

// roster is a group or a lock.
type roster struct {
	Cluster string   `json:"cluster"`
	Name    string   `json:"name"`
	Token   uint64   `json:"token"`
	Sticky  bool     `json:"sticky"`
	Members []member `json:"members"`
	Work    []work   `json:"work"`
}

// member is client.Member with the keys of the API.
type member struct {
	Ordinal    int           `json:"ordinal"`
	Client     string        `json:"client"`
	ClientID   string        `json:"client_id"`
	Descriptor string        `json:"descriptor"`
	Weight     uint32        `json:"weight"`
	Lease      time.Duration `json:"lease"`
	Since      time.Time     `json:"since"`
	Connected  bool          `json:"connected"`
}

// work is client.GroupWork with the keys of the API.
type work struct {
	Store    string `json:"store"`
	Durable  string `json:"durable"`
	Messages uint64 `json:"messages"`
}

func rosterOf(cluster string, r client.Roster) roster {
	shown := roster{cluster, r.Name, r.Token, r.Sticky, []member{}, []work{}}
	for _, m := range r.Members {
		shown.Members = append(shown.Members, member(m))
	}
	for _, w := range r.Work {
		shown.Work = append(shown.Work, work(w))
	}
	return shown
}

type groupList struct {
	Groups []roster `json:"groups"`
	listing
}

func listGroups(ctx context.Context, c *call) (*groupList, error) {
	page, all, err := listRosters(ctx, c, c.admin.Groups)
	return &groupList{page, all}, err
}

type lockList struct {
	Locks []roster `json:"locks"`
	listing
}

func listLocks(ctx context.Context, c *call) (*lockList, error) {
	page, all, err := listRosters(ctx, c, c.admin.Locks)
	return &lockList{page, all}, err
}

// listRosters asks all clusters at once, so that one without a leader does not use up the time of the others.
func listRosters(ctx context.Context, c *call, ask func(ctx context.Context, endpoint string) ([]client.Roster, error)) ([]roster, listing, error) {
	clusters, endpoints := reachedClusters(c.api.server.Definition().Split())
	answers, errs := make([][]roster, len(clusters)), make([]error, len(clusters))
	var asking sync.WaitGroup
	for i, cluster := range clusters {
		asking.Go(func() {
			list, err := ask(ctx, endpoints[i])
			if err != nil {
				errs[i] = fmt.Errorf("cluster %s: %w", cluster, err)
			}
			for _, r := range list {
				answers[i] = append(answers[i], rosterOf(cluster, r))
			}
		})
	}
	asking.Wait()
	err := errors.Join(errs...)
	if err != nil && !slices.Contains(errs, nil) {
		return nil, listing{}, err
	}
	list := slices.Concat(answers...)
	return pageOf(c, list), listing{len(list), warningsOf(err)}, nil
}

// reachedClusters returns the clusters that have endpoints, and one endpoint of each.
func reachedClusters(split *realm.Realm) (clusters, endpoints []string) {
	ofStore := map[string]string{}
	for _, e := range split.Endpoints {
		ofStore[e.Store] = e.Name
	}
	for _, cluster := range split.Clusters {
		if i := slices.IndexFunc(cluster.Stores, func(s realm.Store) bool { return ofStore[s.Name] != "" }); i >= 0 {
			clusters, endpoints = append(clusters, cluster.Name), append(endpoints, ofStore[cluster.Stores[i].Name])
		}
	}
	return clusters, endpoints
}
