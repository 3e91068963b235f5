package realmnode

// RestoreIdentity is [datadir.Identity.Restore] for the present identity of this server.
func (n *Node) RestoreIdentity() (string, error) {
	f := n.formation
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.id.Restore(f.dir)
}
