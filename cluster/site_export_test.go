package cluster

// Fetched returns the bytes of entries that the replica has got from other standbys.
func (r *Replica) Fetched() uint64 { return r.site.fetched.Load() }
