package httpapi

import (
	"context"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// endpointRow is an endpoint of the definition, with the durables that clients reach through it.
type endpointRow struct {
	Name           string   `json:"name"`
	Store          string   `json:"store"`
	Subjects       []string `json:"subjects"`
	Templates      []string `json:"templates"`
	DefaultDurable string   `json:"default_durable,omitempty"`
	Confined       bool     `json:"confined"`
	// Durables are the first maxReached by name, and DurableCount counts all.
	Durables     []reachedDurable `json:"durables"`
	DurableCount int              `json:"durable_count"`
}

type reachedDurable struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	Matcher string `json:"matcher,omitempty"`
}

type endpointList struct {
	Endpoints []endpointRow `json:"endpoints"`
	listing
}

var endpointOrders = orders[*realm.Endpoint]{
	"name":  by(func(e *realm.Endpoint) string { return e.Name }),
	"store": by(func(e *realm.Endpoint) string { return e.Store }),
}

// listEndpoints lists the endpoints. A search for a subject also finds the endpoint to which it leads.
func listEndpoints(ctx context.Context, c *call) (*endpointList, error) {
	order, err := endpointOrders.chosen(c.Params)
	if err != nil {
		return nil, err
	}
	s, err := c.admin.BriefStatus(ctx, false)
	if err != nil {
		return nil, err
	}
	var list []*realm.Endpoint
	r, found, search := c.api.server.Definition(), c.finder(), c.Text("search")
	leads := func(pattern string) bool { return message.MatchSubject(pattern, search) }
	for i := range r.Endpoints {
		if e := &r.Endpoints[i]; found(e.Name, e.Store) || found(e.Subjects...) || slices.ContainsFunc(e.Subjects, leads) {
			list = append(list, e)
		}
	}
	hide := c.hidden()
	list = slices.DeleteFunc(list, func(e *realm.Endpoint) bool { return hide.store(e.Store) })
	slices.SortFunc(list, order)
	stores, warnings := ledStores(s)
	rows := []endpointRow{}
	for _, e := range pageOf(c, list) {
		if err := ctx.Err(); err != nil { // each confined endpoint compares its patterns with all durables of its store
			return nil, err
		}
		stores[e.Store] = slices.DeleteFunc(stores[e.Store], func(d client.DurableStatus) bool { return hide.durable(e.Store, d.Name) })
		rows = append(rows, endpointRowOf(e, stores[e.Store]))
	}
	return &endpointList{rows, listing{len(list), warnings}}, nil
}

// endpointRowOf describes an endpoint whose store has these durables.
func endpointRowOf(e *realm.Endpoint, durables []client.DurableStatus) endpointRow {
	row := endpointRow{
		Name: e.Name, Store: e.Store, Subjects: httpjson.ListOf(e.Subjects), Templates: httpjson.ListOf(e.Templates),
		DefaultDurable: e.DefaultDurable, Confined: e.Confined, Durables: []reachedDurable{},
	}
	for i := range durables {
		if d := &durables[i]; e.Reaches(d.Name) {
			if row.DurableCount++; row.DurableCount <= maxReached {
				row.Durables = append(row.Durables, reachedDurable{d.Name, d.Type, d.Matcher})
			}
		}
	}
	return row
}

// ledStores returns the durables of each store, sorted by name, and a warning for each cluster without a leader.
func ledStores(s *client.Status) (stores map[string][]client.DurableStatus, warnings []string) {
	stores, warnings = map[string][]client.DurableStatus{}, []string{}
	for _, cluster := range s.Clusters {
		if !slices.ContainsFunc(cluster.Services, func(svc client.ServiceStatus) bool { return svc.State == "leader" }) {
			warnings = append(warnings, "cluster "+cluster.Name+" has no leader, so its durables are missing")
			continue
		}
		for _, store := range cluster.Stores {
			slices.SortFunc(store.Durables, func(a, b client.DurableStatus) int { return strings.Compare(a.Name, b.Name) })
			stores[store.Name] = store.Durables
		}
	}
	return stores, warnings
}
