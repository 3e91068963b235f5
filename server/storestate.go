package server

import perdurepb "github.com/perdure/perdure/api/perdure/v1"

// stateOf returns what the leader of a store's cluster knows of it, or nil if this server
// does not lead the cluster. Clients that report events ask for it.
func (s *Server) stateOf(t *target) *perdurepb.StoreState {
	h := s.leaderHere(t.cluster.ID)
	if h == nil {
		return nil
	}
	_, term := h.group.Leader()
	state := &perdurepb.StoreState{Term: term, Epoch: uint32(t.cluster.Epoch), Suspended: h.suspended.Load()}
	if r := findReadOnly(h, t.store.ID); r != nil {
		state.ReadOnly, state.ReadOnlyWhy = true, r.Why
	}
	return state
}
