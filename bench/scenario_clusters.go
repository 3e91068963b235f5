package bench

import "time"

// clusters publishes to several clusters at once, each with publishers of its own.
// There are no subscribers.
func clusters(r *run) (*Figures, error) {
	for i := range r.load.Clusters {
		if err := r.feedAllTo(numbered(r.load.Endpoint, i)); err != nil {
			return nil, err
		}
	}
	r.publishUntilOver()
	f, err := r.window(r.confirmed)
	if err != nil {
		return nil, err
	}
	f.Clusters = r.load.Clusters
	return r.finish(f)
}

// idle publishes nothing, and measures what servers spend on idle clusters.
func idle(r *run) (*Figures, error) {
	status, err := r.status(r.ctx)
	if err != nil {
		return nil, err
	}

	r.enter("settle", uncounted)
	settle := r.load.Warmup
	if r.load.Servers != nil { // otherwise the age of the clusters is unknown
		settle += formed(len(status.Clusters))
	}
	if err := r.sleep(settle); err != nil {
		return nil, err
	}
	from, err := r.begin(nil)
	if err != nil {
		return nil, err
	}
	r.enter("idle", uncounted)
	if err := r.sleep(r.load.Duration); err != nil {
		return nil, err
	}
	to, err := r.end(nil)
	if err != nil {
		return nil, err
	}
	f := r.figures(from, to)
	f.Size, f.Publishers, f.Window, f.Batch = 0, 0, 0, 0
	f.Clusters, f.Warmup, f.Duration = r.load.Clusters, r.load.Warmup.Seconds(), r.load.Duration.Seconds()
	if own := clusterOf(status, r.load.Endpoint); own != nil {
		f.Durability = own.Durability
	}
	f.More = map[string]float64{"cores_per_server": cores(from, to), "settled_s": rounded(settle.Seconds())}
	return f, nil
}

// formed returns how long to wait until the clusters have finished their initial work:
// they elect leaders, write their first checkpoints, and compare them 10 s later.
func formed(clusters int) time.Duration {
	return min(time.Duration(clusters)*20*time.Millisecond, 20*time.Second)
}

// cores returns how many processors one server kept busy between two moments.
func cores(from, to moment) float64 {
	used := (to.servers.CPU - from.servers.CPU).Seconds()
	return rounded(ratio(used, to.at.Sub(from.at).Seconds()*float64(to.servers.Servers)))
}
