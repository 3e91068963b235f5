package route

import (
	"cmp"
	"context"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// A client of a region asks the servers there first, whenever any server can answer. Servers say
// in which region the others are. A server that takes no connections comes after the others until
// it does.

// lookAround asks a server for the regions of all others. It only helps to choose, so an error does
// no harm: the client also learns regions when it looks for the leaders of stores.
func (r *Router) lookAround(ctx context.Context, address string) {
	if r.Config.Region == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, OpenTimeout)
	defer cancel()
	cc, err := r.Conn(address)
	if err != nil {
		return
	}
	status, err := perdurepb.NewAdminClient(cc).Status(ctx, &perdurepb.StatusRequest{ProcessOnly: true})
	if err != nil {
		r.Config.Log.Debug("the regions of the servers are not known", "server", address, "err", err)
		return
	}
	var servers []*perdurepb.Leader
	for _, s := range status.GetServers() {
		servers = append(servers, &perdurepb.Leader{Address: s.GetClient(), Region: s.GetRegion()})
	}
	r.locate(servers)
}

// locate remembers in which regions servers are.
func (r *Router) locate(servers []*perdurepb.Leader) {
	if r.Config.Region == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range servers {
		at := slices.Index(r.mu.near, s.GetAddress())
		switch {
		case s.GetAddress() == "", s.GetRegion() == "": // the answer does not tell
		case at < 0 && s.GetRegion() == r.Config.Region:
			r.mu.near = append(r.mu.near, s.GetAddress())
		case at >= 0 && s.GetRegion() != r.Config.Region:
			r.mu.near = slices.Delete(r.mu.near, at, at+1)
		}
	}
}

// nearFirst returns a list of addresses with those of the client's region first. Otherwise it keeps
// their order.
func (r *Router) nearFirst(list []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	far := func(address string) int {
		if slices.Contains(r.mu.near, address) && r.mu.failures[address] == nil {
			return 0
		}
		return 1
	}
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b string) int { return cmp.Compare(far(a), far(b)) })
	return list
}

// Readers returns the servers to ask for something that all of them know.
func (r *Router) Readers(list []string) []string {
	r.mu.Lock()
	for _, address := range r.mu.near {
		if !slices.Contains(list, address) {
			list = append(list, address)
		}
	}
	r.mu.Unlock()
	return r.nearFirst(list)
}
