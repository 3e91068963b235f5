package amqp

import (
	"strconv"

	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/realm"
)

// PlanFirstImport is PlanImport for a virtual host that does not exist yet.
func PlanFirstImport(v realm.VirtualHost, all []Definition) []Verdict {
	const self = "plan"
	ids := 0
	newID := func() string {
		ids++
		return self + "-" + strconv.Itoa(ids)
	}
	e := topology.New(v.Name).Edit(self, newID)
	return planOn(e, newID, all)
}
