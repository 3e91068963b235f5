package amqpapi

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/amqp/topology"
)

// ofOperator reports whether the route is one of operator policies.
func (c *call) ofOperator() bool { return strings.Contains(c.route.pattern, "/operator-policies") }

func listPolicies(c *call) (any, error) {
	hosts, err := c.hosts()
	if err != nil {
		return nil, err
	}
	var all []object
	for _, h := range hosts {
		var policies []*topology.Policy
		h.View(func(t *topology.Topology) { policies = slices.Clone(t.Policies()) })
		if err := c.hold(len(policies) * itemBytes); err != nil {
			return nil, err
		}
		slices.SortFunc(policies, func(a, b *topology.Policy) int {
			return cmp.Or(cmp.Compare(a.Priority, b.Priority), cmp.Compare(a.Name, b.Name))
		})
		for _, p := range policies {
			if p.Operator == c.ofOperator() && c.wants("policy", p.Name) {
				all = append(all, object{
					{"vhost", h.Name}, {"name", p.Name}, {"pattern", p.Pattern}, {"apply-to", p.ApplyTo}, {"definition", p.Definition}, {"priority", p.Priority},
				})
			}
		}
	}
	return list(c, "policy", all, asIs)
}

func setPolicy(c *call) (any, error) {
	b := c.readBody(maxBody)
	b.require("pattern", "definition")
	change := amqptool.PolicyChange{
		Pattern: b.text("pattern"), ApplyTo: b.text("apply-to"), Priority: b.number("priority", math.MinInt64, 0), Definition: b.given["definition"],
	}
	if err := cmp.Or(b.err, c.hold(len(change.Definition)*decodedGrowth)); err != nil {
		return nil, err
	}
	return c.changePolicy(change)
}

func deletePolicy(c *call) (any, error) { return c.changePolicy(amqptool.PolicyChange{Delete: true}) }

func (c *call) changePolicy(change amqptool.PolicyChange) (any, error) {
	h, err := c.current(c.vhost.Name)
	if err != nil {
		return nil, err
	}
	own, err := c.clientFor(h)
	if err != nil {
		return nil, err
	}
	change.Name, change.Operator, change.KeepBacklog = c.names["policy"], c.ofOperator(), true
	switch plan, err := amqptool.ChangePolicy(c.ctx, own, c.vhost, change); {
	case err != nil && httpjson.Describe(err).Reason == "NOT_FOUND":
		return nil, errNotFound
	case err != nil:
		return nil, httpjson.Doubtful(err)
	case plan.Action == "create":
		return http.StatusCreated, nil
	}
	return http.StatusNoContent, nil
}
