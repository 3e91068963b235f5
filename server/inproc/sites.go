package inproc

// HasStandby reports whether the cluster of an endpoint has a standby site, as far as this server knows.
func (h *Host) HasStandby(endpoint string) bool {
	v := h.realm.View()
	if v == nil {
		return false
	}
	c := v.ClusterByID(v.Endpoints[endpoint].ClusterID)
	return c != nil && c.StandbySite != ""
}
