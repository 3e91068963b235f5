package route

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
)

// LinkTarget finds an end of a link: a store whose cluster this server leads, and which has its data. The target
// has no endpoint.
func (fd *Finder) LinkTarget(store uint64) (*Target, error) {
	if fd.Process.Stopping() {
		return nil, fd.Process.StoppingFault()
	}
	if err := fd.Realm.Forming(); err != nil {
		return nil, err
	}
	v := fd.Realm.View()
	c, st := v.Store(store)
	if st == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "revision %v of the realm has no store with the id %d; see perdure status",
			usertext.Revision(v.Revision), store)
	}
	t, err := fd.ready(&Target{Cluster: c, Store: st, finder: fd})
	if err == nil && c.StateHash != "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "cluster %s was formed again, and is loading its saved messages", c.Name)
	}
	return t, err
}
