package amqp

import (
	"strconv"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
)

// PlanFirstImport is PlanImport for a virtual host that does not exist yet, in a realm of a level.
func PlanFirstImport(v realm.VirtualHost, level uint32, all []Definition) []Verdict {
	const self, noWayBackFrom = "plan", 3
	ids := 0
	newID := func() string {
		ids++
		return self + "-" + strconv.Itoa(ids)
	}
	e := topology.New(v.Name).Edit(self, newID)
	e.MayDowngrade = level < noWayBackFrom
	return planOn(e, newID, all)
}
