package httpapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/gateway/httpjson"
)

// The lists of stores and durables may be long. The API searches, sorts and pages them, so that a browser gets
// only the rows that it shows.

// orders compare two rows, by the values of the parameter sort. Each has "name".
type orders[T any] map[string]func(a, b T) int

func by[T any, K cmp.Ordered](key func(T) K) func(a, b T) int {
	return func(a, b T) int { return cmp.Compare(key(a), key(b)) }
}

// chosen returns the order that a request asks for. Equal rows are sorted by name.
func (o orders[T]) chosen(p httpjson.Params) (func(a, b T) int, error) {
	key, descending := strings.CutPrefix(httpjson.ValueOr(p, "sort", "name"), "-")
	order, byName := o[key], o["name"]
	if order == nil {
		return nil, httpjson.Invalid("parameter sort: %.40q is not one of %s, with or without - before it", p.Text("sort"), strings.Join(slices.Sorted(maps.Keys(o)), ", "))
	}
	return func(a, b T) int {
		n := order(a, b)
		switch {
		case n == 0:
			return byName(a, b)
		case descending:
			return -n
		}
		return n
	}, nil
}

// finder returns a function that reports whether one of some names has the text of the parameter search.
func (c *call) finder() func(names ...string) bool {
	search := strings.ToLower(c.Text("search"))
	return func(names ...string) bool {
		return search == "" || slices.ContainsFunc(names, func(name string) bool { return strings.Contains(strings.ToLower(name), search) })
	}
}

// storeRow is a store in a list.
type storeRow struct {
	*client.StoreInfo
	Rates *client.Rates `json:"rates,omitempty"`
}

var storeOrders = orders[storeRow]{
	"name":      by(func(s storeRow) string { return s.Name }),
	"pending":   by(func(s storeRow) uint64 { return s.Pending }),
	"messages":  by(func(s storeRow) uint64 { return s.Messages }),
	"bytes":     by(func(s storeRow) uint64 { return s.Bytes }),
	"durables":  by(func(s storeRow) uint64 { return s.Durables }),
	"published": by(func(s storeRow) float64 { return cmp.Or(s.Rates, &noRates).Published }),
	"delivered": by(func(s storeRow) float64 { return cmp.Or(s.Rates, &noRates).Delivered }),
}

var noRates client.Rates

type storeList struct {
	Stores []storeRow `json:"stores"`
	listing
}

func listStores(ctx context.Context, c *call) (*storeList, error) {
	order, err := storeOrders.chosen(c.Params)
	if err != nil {
		return nil, err
	}
	rates, err := c.rates(ctx, c.api.storeRates)
	if err != nil {
		return nil, err
	}
	stores, err := c.admin.Stores(ctx)
	if err != nil && len(stores) == 0 {
		return nil, err
	}
	list, found, hide := []storeRow{}, c.finder(), c.hidden()
	for i := range stores {
		if s := &stores[i]; !hide.store(s.Name) && found(s.Name, s.Cluster) && (!c.Has("endpoint") || slices.Contains(s.Endpoints, c.Text("endpoint"))) {
			list = append(list, storeRow{s, rates[rated{store: s.Name}]})
		}
	}
	total := len(list)
	if c.Has("sort") {
		slices.SortFunc(list, order)
	}
	if c.Has("limit") || c.Has("offset") {
		list = pageOf(c, list)
	}
	return &storeList{list, listing{total, warningsOf(err)}}, nil
}

// rated names a store, or one of its durables.
type rated struct{ store, durable string }

// rates returns the rates of a list if the request asks for them, or sorts by one.
func (c *call) rates(ctx context.Context, r *recentStats) (map[rated]*client.Rates, error) {
	if key := strings.TrimPrefix(c.Text("sort"), "-"); !c.Flag("rates") && key != "published" && key != "delivered" && key != "acknowledged" {
		return nil, nil
	}
	return r.get(ctx, c.admin)
}

// recentStats keeps the counters of all stores from one request to the next. It forgets them after ratesMost.
type recentStats struct {
	durables int // of each store, the busiest

	mu struct {
		sync.Mutex
		stats  *client.Stats
		at     time.Time
		forget *time.Timer
	}
}

// get returns the rates since an earlier request, if there was one. It always makes the call, so
// the server checks the permission.
func (r *recentStats) get(ctx context.Context, admin *admin.Client) (map[rated]*client.Rates, error) {
	r.mu.Lock()
	earlier, young := r.mu.stats, time.Since(r.mu.at) < ratesLeast
	r.mu.Unlock()
	stats, err := admin.Stats(ctx, client.StatsRequest{Durables: r.durables, Earlier: earlier, Sum: young})
	if err != nil {
		return nil, err
	}
	if young { // over so short a time, a rate is mostly noise
		stats = earlier
	} else {
		r.keep(stats)
	}
	rates := map[rated]*client.Rates{}
	for _, cluster := range stats.Clusters {
		for i := range cluster.Stores {
			store := &cluster.Stores[i]
			rates[rated{store: store.Name}] = store.Rates
			for j := range store.Durables {
				rates[rated{store.Name, store.Durables[j].Name}] = store.Durables[j].Rates
			}
		}
	}
	return rates, nil
}

func (r *recentStats) keep(stats *client.Stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.stats, r.mu.at = stats, time.Now(); r.mu.forget != nil {
		r.mu.forget.Stop()
	}
	r.mu.forget = time.AfterFunc(ratesMost, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.mu.stats, r.mu.at = nil, time.Time{}
	})
}

var durableOrders = orders[*client.DurableInfo]{
	"name":        by(func(d *client.DurableInfo) string { return d.Name }),
	"pending":     by(func(d *client.DurableInfo) uint64 { return d.Pending }),
	"unacked":     by(func(d *client.DurableInfo) uint64 { return d.Unacked }),
	"subscribers": by(func(d *client.DurableInfo) uint64 { return d.Subscribers }),
}

// verdict is what the API adds to the description of a durable.
type verdict struct {
	State        health.State  `json:"state"`
	OldestDueAge time.Duration `json:"oldest_due_age,omitempty"`
}

func verdictOn(d *client.DurableInfo) verdict {
	b := health.BacklogOfInfo(d)
	return verdict{b.State(), b.Age}
}

// listedDurable is a durable in the list of one store.
type listedDurable struct {
	*client.DurableInfo
	verdict
}

// SchemaName tells package openapi the name by which generated programs know the type.
func (listedDurable) SchemaName() string { return "client.DurableInfo" }

type durableList struct {
	Durables []listedDurable `json:"durables"`
	Total    int             `json:"total"`
}

// listDurables lists the durables of one store.
func listDurables(ctx context.Context, c *call) (*durableList, error) {
	order, err := durableOrders.chosen(c.Params)
	if err != nil {
		return nil, err
	}
	var list []*client.DurableInfo
	found, hide := c.finder(), c.hidden()
	for d, err := range c.admin.Durables(ctx, c.name("store"), c.Text("prefix")) {
		switch {
		case err != nil:
			return nil, err
		case !found(d.Name) || hide.durable(d.Store, d.Name):
		case len(list) == maxSorted:
			return nil, httpjson.Invalid("more than %d durables match; narrow the list with the parameter prefix or search", maxSorted)
		default:
			list = append(list, &d)
		}
	}
	slices.SortFunc(list, order)
	rows := []listedDurable{}
	for _, d := range pageOf(c, list) {
		rows = append(rows, listedDurable{d, verdictOn(d)})
	}
	return &durableList{rows, len(list)}, nil
}

// durableRow is a durable in the list of the whole realm.
type durableRow struct {
	Store string `json:"store"`
	*client.DurableStatus
	State  health.State  `json:"state"`
	Unread bool          `json:"unread"`
	Rates  *durableRates `json:"rates,omitempty"`
}

// durableRates are messages per second. They lack the keys that only stores have.
type durableRates struct {
	Delivered    float64 `json:"delivered"`
	Acknowledged float64 `json:"acknowledged"`
	Redelivered  float64 `json:"redelivered"`
}

var rowOrders = orders[durableRow]{
	"name": func(a, b durableRow) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Store, b.Store))
	},
	"store":        by(func(d durableRow) string { return d.Store }),
	"pending":      by(func(d durableRow) uint64 { return d.Pending }),
	"unacked":      by(func(d durableRow) uint64 { return d.Unacked }),
	"subscribers":  by(func(d durableRow) uint64 { return d.Subscribers }),
	"oldest":       by(func(d durableRow) time.Duration { return d.OldestDueAge }),
	"failed":       by(func(d durableRow) uint64 { return d.Dropped.Failed }),
	"delivered":    by(func(d durableRow) float64 { return cmp.Or(d.Rates, &noDurableRates).Delivered }),
	"acknowledged": by(func(d durableRow) float64 { return cmp.Or(d.Rates, &noDurableRates).Acknowledged }),
}

var noDurableRates durableRates

type realmDurableList struct {
	Durables []durableRow `json:"durables"`
	listing
}

// suspendedStores tells for each store whether its cluster is suspended.
func suspendedStores(s *client.Status) map[string]bool {
	suspended := map[string]bool{}
	for _, cluster := range s.Clusters {
		for _, store := range cluster.Stores {
			suspended[store.Name] = cluster.Suspended
		}
	}
	return suspended
}

// listAllDurables lists the durables of all stores.
func listAllDurables(ctx context.Context, c *call) (*realmDurableList, error) {
	order, err := rowOrders.chosen(c.Params)
	if err != nil {
		return nil, err
	}
	rates, err := c.rates(ctx, c.api.durableRates)
	if err != nil {
		return nil, err
	}
	s, err := c.admin.BriefStatus(ctx, false)
	if err != nil {
		return nil, err
	}
	var list []durableRow
	stores, warnings := ledStores(s)
	suspended := suspendedStores(s)
	found, hide := c.finder(), c.hidden()
	for store, durables := range stores {
		for i := range durables {
			if d := &durables[i]; found(d.Name, store) && !hide.durable(store, d.Name) {
				row := durableRow{Store: store, DurableStatus: d, State: health.BacklogOf(d, suspended[store]).State(), Unread: health.Unread(d)}
				if r := rates[rated{store, d.Name}]; r != nil {
					row.Rates = &durableRates{r.Delivered, r.Acknowledged, r.Redelivered}
				}
				list = append(list, row)
			}
		}
	}
	slices.SortFunc(list, order)
	return &realmDurableList{pageOf(c, list), listing{len(list), warnings}}, nil
}
