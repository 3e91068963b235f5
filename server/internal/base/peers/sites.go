package peers

import (
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/realm/catalog"
)

// The other site may be cut off or lost for days, and its network may swallow calls. The work of this site
// must neither need its answers nor wait for them.

// noteSites records which servers of a view are in another site than this one.
func (ps *Peers) noteSites(v *catalog.View) {
	if len(v.Sites) == 0 {
		ps.far.Store(nil)
		return
	}
	var far []uint64
	for _, srv := range v.Servers {
		if site := v.SiteOf(srv.Name); site != nil && site != v.SiteOf(ps.process.Name) {
			far = append(far, srv.ID)
		}
	}
	ps.far.Store(&far)
}

// cutOff returns an error if a server is in another site, and the transport fails to connect to it.
func (ps *Peers) cutOff(server uint64) error {
	if far := ps.far.Load(); far == nil || !slices.Contains(*far, server) {
		return nil
	}
	for _, p := range ps.Transport.Peers() {
		if p.Server == server && !p.Outgoing && !p.Incoming && p.LastError != nil {
			return fmt.Errorf("call server %q: %w: %w", p.Name, peer.ErrNotSent, p.LastError)
		}
	}
	return nil
}
