package bench

import (
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
)

// recovery measures three things. First it publishes a backlog and kills all
// servers: how long until they are ready, and until a message is confirmed? Then it
// kills a follower, publishes as much again, and starts the follower: how fast does
// it catch up? The messages and their rate in the figures are those of this part.
// Last, a follower catches up while the publishers continue.
func recovery(r *run) (*Figures, error) {
	backlog := r.load.backlog()
	if err := r.fill(backlog); err != nil {
		return nil, err
	}
	if r.feeds[0].receipt.Durability == client.Memory {
		return nil, errors.New("all servers restart, and would lose messages that are only in memory: use async or sync")
	}
	more := map[string]float64{}
	if err := r.restartAll(more); err != nil {
		return nil, err
	}
	follower, err := r.follower()
	if err != nil {
		return nil, err
	}
	if err := r.kill(follower); err != nil {
		return nil, err
	}
	before := r.confirmed()
	if err := r.publishMore("publish", backlog); err != nil {
		return nil, err
	}
	from, err := r.begin(nil)
	if err != nil {
		return nil, err
	}
	r.enter("catch up", uncounted)
	if err := r.load.Servers.Start(follower); err != nil {
		return nil, err
	}
	if err := r.ready(); err != nil {
		return nil, err
	}
	more["follower_ready_s"] = rounded(time.Since(from.at).Seconds())
	if err := r.caughtUp(follower); err != nil {
		return nil, err
	}
	missed := r.confirmed() - before
	to, err := r.end(func() int64 { return missed })
	if err != nil {
		return nil, err
	}
	f := r.figures(from, to)
	f.Backlog = backlog
	if err := r.catchUpBusy(backlog, more); err != nil {
		return nil, err
	}
	f, err = r.finish(f)
	if f != nil {
		f.More = more
		f.Times, f.P50, f.P99, f.Max, f.Measured = nil, 0, 0, 0, 0 // of filling
	}
	return f, err
}

// restartAll kills all servers and starts them.
func (r *run) restartAll(more map[string]float64) error {
	s := r.load.Servers
	r.enter("restart", uncounted)
	for _, name := range s.Names() {
		if err := s.Kill(name); err != nil {
			return err
		}
	}
	began := time.Now()
	for _, name := range s.Names() {
		if err := s.Start(name); err != nil {
			return err
		}
	}
	if err := r.ready(); err != nil {
		return err
	}
	more["restart_s"] = rounded(time.Since(began).Seconds())
	if err := r.publishMore("confirm", len(r.feeds)); err != nil {
		return err
	}
	more["confirmed_s"] = rounded(time.Since(began).Seconds())
	return nil
}

// follower returns a server that does not lead.
func (r *run) follower() (string, error) {
	cluster, err := r.led(r.status)
	if err != nil {
		return "", err
	}
	for _, service := range cluster.Services {
		if service.Server != cluster.Leader {
			return service.Server, nil
		}
	}
	return "", errors.New("there is no follower: use 3 servers")
}

// caughtUp waits until a server has every entry that its leader had at the first query.
func (r *run) caughtUp(server string) error {
	var goal uint64
	return r.awaitStatus(readyPoll, func(s *client.Status) bool {
		cluster := clusterOf(s, r.load.Endpoint)
		if cluster == nil {
			return false
		}
		for _, service := range cluster.Services {
			if service.Server == cluster.Leader && goal == 0 {
				goal = service.Commit
			}
		}
		return goal > 0 && slices.ContainsFunc(cluster.Services, func(v client.ServiceStatus) bool { return v.Server == server && v.Applied >= goal })
	})
}
