//go:build integration && prometheus

package monitoring

import (
	"slices"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/bitrot"
	"github.com/perdure/perdure/integration/harness"
)

// troubleData damages a pending message on one server, and then on all.
func (s *shop) troubleData(p *prometheus) {
	s.publish("orders", 1)
	s.AwaitIdentical("main")
	damage := func(servers ...*harness.Node) {
		for _, n := range servers {
			records, err := bitrot.Publishes(n.Data)
			s.must(err)
			newest := slices.MaxFunc(records, func(a, b bitrot.Record) int { return int(a.Index) - int(b.Index) })
			s.must(newest.Flip(bitrot.Header))
		}
		_, err := admin.New(s.client).VerifyCluster(s.ctx, "main", nil)
		s.must(err)
	}
	damage(s.Nodes[0])
	p.fires("PerdureDataRepaired", `server="s1"`, nil)
	damage(s.Nodes...)
	p.fires("PerdureDataDamaged", `cluster="main"`, nil)
	_, err := admin.New(s.client).PurgeStore(s.ctx, "orders", 0)
	s.must(err)
	p.ends("PerdureDataDamaged")
}
