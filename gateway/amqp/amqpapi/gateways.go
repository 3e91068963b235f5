package amqpapi

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/httpjson"
)

// Only its own server knows a connection. A monitor must work while a server is down, but no tool can tell a part of a list from the whole.
//
// So the cluster decides. The invariant: an answer leaves out a server only if no virtual host counts more gateways than have answered.
// For example, s3 dies. The overview gives 503 until the gateway of s3 has left its groups, at the latest with its lease. Then it counts those of s1 and s2.
// If only the way from this server to s3 is broken, s3 keeps its lease and its clients, and the 503 stays.

// reachability says which servers have answered a request.
type reachability struct {
	gateways []string // the servers that answer, and have a gateway
	silent   []string
}

// reachability asks the servers once for each request. It does not wait for those that are known to be down.
func (c *call) reachability() (*reachability, error) {
	if c.reached != nil {
		return c.reached, nil
	}
	processes, err := c.processes()
	if err != nil {
		return nil, err
	}
	a := &reachability{}
	for _, server := range slices.Sorted(maps.Keys(processes)) {
		if processes[server] == nil {
			a.silent = append(a.silent, server)
			continue
		}
		switch page, err := c.askPage(server, amqpview.Query{Kind: amqpview.Connections}); {
		case err != nil:
			a.silent = append(a.silent, server)
		case page != nil:
			a.gateways = append(a.gateways, server)
		}
	}
	c.reached = a
	return a, nil
}

// complaint names the silent servers.
func (a *reachability) complaint() string {
	return "no answer has come from server " + strings.Join(a.silent, " and server ")
}

// incomplete returns an error if a silent server may have connections.
func (c *call) incomplete() error {
	a, err := c.reachability()
	if err != nil || len(a.silent) == 0 {
		return err
	}
	hosts, err := c.hosts()
	for _, h := range hosts {
		if n := h.Gateways(); n == 0 || n > len(a.gateways) {
			return refusef(http.StatusServiceUnavailable, "%s, which may still have connections; try again, or list those of the others with perdure amqp connections",
				a.complaint())
		}
	}
	return err
}

// askGateways returns the rows of all servers that answer. call.incomplete says whether there may be more.
func askGateways[T any](c *call, kind amqpview.Kind, rows func(*amqpview.List) []T) (all []T, _ error) {
	size, err := c.countAtGateways(kind)
	if err != nil {
		return nil, err
	}
	if err := c.hold(4 * size * itemBytes); err != nil { // as JSON too, at both ends
		return nil, err
	}
	for _, server := range c.reached.gateways {
		for offset, more := 0, size > 0; more; {
			page, err := c.askGateway(server, amqpview.Query{Kind: kind, Offset: offset, Limit: amqpview.MaxRows})
			if err != nil {
				return nil, err
			}
			all, offset = append(all, rows(page)...), offset+page.Len()
			more = page.Len() > 0 && offset < page.Total
		}
	}
	return all, nil
}

func (c *call) countAtGateways(kind amqpview.Kind) (sum int, _ error) {
	a, err := c.reachability()
	if err != nil {
		return 0, err
	}
	for _, server := range a.gateways {
		page, err := c.askGateway(server, amqpview.Query{Kind: kind})
		if err != nil {
			return 0, err
		}
		sum += page.Total
	}
	return sum, nil
}

// askGateway is askPage for a server whose gateway has just answered.
func (c *call) askGateway(server string, q amqpview.Query) (*amqpview.List, error) {
	page, err := c.askPage(server, q)
	if err != nil {
		return nil, failedf("the %s of server %s are missing: %s; try again", q.Kind, server, httpjson.Plain(err))
	}
	if page == nil {
		return nil, failedf("server %s has just restarted; try again", server)
	}
	return page, nil
}

// askPage returns nil if the server has no gateway.
func (c *call) askPage(server string, q amqpview.Query) (*amqpview.List, error) {
	ctx, cancel := context.WithTimeout(c.ctx, serverTime)
	defer cancel()
	q.VHost = c.vhost.Name
	return amqpview.AskServer(ctx, admin.New(c.own), server, q)
}
