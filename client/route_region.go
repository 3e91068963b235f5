package client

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
func (c *Client) lookAround(ctx context.Context, address string) {
	if c.cfg.region == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	status, err := statusAt(ctx, c, address)
	if err != nil {
		c.cfg.log.Debug("the regions of the servers are not known", "server", address, "err", err)
		return
	}
	var servers []*perdurepb.Leader
	for _, s := range status.GetServers() {
		servers = append(servers, &perdurepb.Leader{Address: s.GetClient(), Region: s.GetRegion()})
	}
	c.locate(servers)
}

func statusAt(ctx context.Context, c *Client, address string) (*perdurepb.StatusResponse, error) {
	cc, err := c.conn(address)
	if err != nil {
		return nil, err
	}
	return perdurepb.NewAdminClient(cc).Status(ctx, &perdurepb.StatusRequest{ProcessOnly: true})
}

// locate remembers in which regions servers are.
func (c *Client) locate(servers []*perdurepb.Leader) {
	if c.cfg.region == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range servers {
		at := slices.Index(c.mu.near, s.GetAddress())
		switch {
		case s.GetAddress() == "", s.GetRegion() == "": // an earlier version does not tell the region
		case at < 0 && s.GetRegion() == c.cfg.region:
			c.mu.near = append(c.mu.near, s.GetAddress())
		case at >= 0 && s.GetRegion() != c.cfg.region:
			c.mu.near = slices.Delete(c.mu.near, at, at+1)
		}
	}
}

// nearFirst returns a list of addresses with those of the client's region first. Otherwise it keeps
// their order.
func (c *Client) nearFirst(list []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	far := func(address string) int {
		if slices.Contains(c.mu.near, address) && c.mu.failures[address] == nil {
			return 0
		}
		return 1
	}
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b string) int { return cmp.Compare(far(a), far(b)) })
	return list
}

// readers returns the servers to ask for something that all of them know.
func (c *Client) readers(list []string) []string {
	c.mu.Lock()
	for _, address := range c.mu.near {
		if !slices.Contains(list, address) {
			list = append(list, address)
		}
	}
	c.mu.Unlock()
	return c.nearFirst(list)
}
