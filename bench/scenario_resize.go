package bench

import (
	"slices"
	"time"
)

const (
	// resizeWindow is the length of the windows in seconds.
	resizeWindow = 1
	// spares is how many servers have no service at first.
	spares = 2
)

// resize changes the services of a cluster while a backlog is pending and messages arrive
// at a rate. The cluster gets a service on each spare server, and loses them again. Then
// each server in turn hands its service to a spare one, stops, and starts again with an
// empty directory, as the next spare one. An error that a client does not hide ends the run.
func resize(r *run) (*Figures, error) {
	s, err := r.steadily()
	if err != nil {
		return nil, err
	}
	from, err := r.begin(r.confirmed)
	if err != nil {
		return nil, err
	}
	_, before := s.peaksOf("")
	r.measuring.Store(true)
	all := r.load.Servers.Names()
	members, spare := all[:len(all)-spares], all[len(all)-1]
	more := map[string]float64{"rss_anon_before": float64(before)}
	if more["grow_s"], err = r.move("grow", all); err != nil {
		return nil, err
	}
	if more["shrink_s"], err = r.move("shrink", members); err != nil {
		return nil, err
	}
	for _, server := range slices.Clone(members) {
		members = slices.Clone(members)
		members[slices.Index(members, server)] = spare
		took, err := r.move("replace "+server, members)
		if err != nil {
			return nil, err
		}
		more["replace_s_max"] = max(more["replace_s_max"], took)
		if err := r.keepCounts(server); err != nil {
			return nil, err
		}
		if err := r.load.Servers.renew(r.ctx, server); err != nil {
			return nil, err
		}
		if err := r.ready(); err != nil {
			return nil, err
		}
		spare = server
	}
	r.measuring.Store(false)
	to, err := r.end(r.confirmed)
	if err != nil {
		return nil, err
	}
	_, most := s.peaksOf("")
	more["rss_anon"] = float64(most)
	return s.finish(from, to, resizeWindow, more)
}

// move gives the cluster services on exactly these servers, and returns the seconds that it
// takes until all have a vote.
func (r *run) move(phase string, servers []string) (float64, error) {
	before, began := r.confirmed(), time.Now()
	r.enter(phase, func() int64 { return r.confirmed() - before })
	realm := r.load.Realm(r.feeds[0].receipt.Durability.String(), len(r.load.Servers.Names()))
	realm.On = servers
	admin, err := r.admin()
	if err != nil {
		return 0, err
	}
	if _, err := admin.ApplyRealm(r.ctx, realm.Document(), "the realm of the bench"); err != nil {
		return 0, err
	}
	err = r.awaitServices(servers...)
	return rounded(time.Since(began).Seconds()), err
}
