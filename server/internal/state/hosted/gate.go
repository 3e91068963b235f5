package hosted

import (
	"fmt"

	"github.com/perdure/perdure/realm/catalog"
)

// Held reports whether the service was elected, and confirms nothing because it lacks its standby site.
func (h *Member) Held() bool { return h.Running() && h.Group.Held() }

// awaitsCopy reports whether the service leads a new group that takes no clients until the standby site has a copy.
func (h *Member) awaitsCopy(c *catalog.ClusterView) bool {
	return c.BornSync && h.Leads() && !h.Group.Gated()
}

// WhyHeld says what a cluster waits for, if its leader is here and lacks the standby site. Otherwise it returns "".
func (tb *Table) WhyHeld(c *catalog.ClusterView) string {
	for _, h := range tb.Of(c.ID) {
		if h.awaitsCopy(c) {
			return fmt.Sprintf("cluster %s has standby: sync, and takes clients when a majority of its services in site %s has its first copy; "+
				"start them, or continue without them with perdure site release %[2]s", c.Name, c.StandbySite)
		}
		if !h.Held() {
			continue
		}
		site := c.StandbySite
		if own := c.Service(h.Seat); own != nil && own.Standby { // the votes have not moved yet
			site = c.Active
		}
		if site == "" {
			return fmt.Sprintf("cluster %s confirms and delivers nothing until its former standby site has stored that it stands by no more; "+
				"start the servers there, or give the cluster its sites again and run perdure site release", c.Name)
		}
		return fmt.Sprintf("cluster %s confirms and delivers nothing: a majority of its services in site %s does not answer, does not store, "+
			"or still copies the data; "+
			"start them and wait, or continue without them with perdure site release %s", c.Name, site, site)
	}
	return ""
}
