package bench

import (
	"errors"
	"time"

	"github.com/perdure/perdure/client"
)

// rejoinWindow is the length of the windows in seconds.
const rejoinWindow = 5

// rejoin takes the disk of a follower away while a backlog is pending and messages arrive
// at a rate. The server starts again with an empty directory. How long does it take until
// its service votes again, and how slow are the clients meanwhile?
func rejoin(r *run) (*Figures, error) {
	s, err := r.steadily()
	if err != nil {
		return nil, err
	}
	server, err := r.follower()
	if err != nil {
		return nil, err
	}
	if err := r.keepCounts(server); err != nil {
		return nil, err
	}
	from, err := r.begin(r.confirmed)
	if err != nil {
		return nil, err
	}
	its, others := s.peaksOf(server)
	more := map[string]float64{"rss_anon_before": float64(max(its, others))}
	r.measuring.Store(true)
	r.enter("copy", func() int64 { return r.confirmed() - from.messages })
	began := time.Now()
	if err := r.load.Servers.loseDisk(server); err != nil {
		return nil, err
	}
	if r.load.KillLeader {
		if err := r.killSender(server, uint64(r.load.backlog())*uint64(r.load.Size)/2); err != nil {
			return nil, err
		}
	}
	if err := r.awaitServices(r.load.Servers.Names()...); err != nil {
		return nil, err
	}
	s.lookLast()
	more["votes_s"] = rounded(time.Since(began).Seconds())
	r.measuring.Store(false)
	to, err := r.end(r.confirmed)
	if err != nil {
		return nil, err
	}
	its, others = s.peaksOf(server)
	more["rss_anon_receiver"], more["rss_anon_others"] = float64(its), float64(others)
	return s.finish(from, to, rejoinWindow, more)
}

// killSender kills the leader when a server has received some bytes of the copy, and starts it
// again.
func (r *run) killSender(receiver string, bytes uint64) error {
	var leader string // stays empty if the copy is complete
	err := r.awaitStatus(statusEvery, func(s *client.Status) bool {
		c := clusterOf(s, r.load.Endpoint)
		arrived, votes := arrivedAt(c, receiver)
		if !votes && arrived >= bytes {
			leader = c.Leader
		}
		return votes || leader != ""
	})
	if err != nil {
		return err
	}
	if leader == "" {
		return errors.New("the copy was complete before the leader could be killed: use a larger backlog")
	}
	r.enter("copy from the next leader", r.confirmed)
	if err := r.kill(leader); err != nil {
		return err
	}
	return r.load.Servers.Start(leader)
}

// arrivedAt returns how many bytes of a snapshot the service on a server has received, and
// whether it votes already.
func arrivedAt(c *client.ClusterStatus, server string) (bytes uint64, votes bool) {
	if c == nil {
		return 0, false
	}
	for _, s := range c.Services {
		if s.Server == server {
			if s.Returning != nil {
				bytes = s.Returning.ArrivedBytes
			}
			return bytes, s.Running()
		}
	}
	return 0, false
}
