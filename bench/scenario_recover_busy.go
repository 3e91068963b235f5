package bench

import (
	"context"
	"time"
)

const (
	// busyBacklogs is how many more backlogs the publishers send at most while a
	// follower catches up, because disk space is limited.
	busyBacklogs = 3
	// memoryRest is how long servers are idle before their memory is measured again.
	memoryRest = 10 * time.Second
)

// catchUpBusy pauses a follower until a backlog is published, and resumes it while
// the publishers continue: how fast does it catch up? SIGSTOP keeps its memory and
// connections, so the time does not include the start of a process. Then the
// publishers stop and the servers rest: do they return their memory to the system?
func (r *run) catchUpBusy(backlog int, more map[string]float64) error {
	follower, err := r.follower()
	if err != nil {
		return err
	}
	before := r.confirmed()
	published := func() int64 { return r.confirmed() - before }
	r.enter("publish past a follower", published)
	r.peak.Store(0) // earlier peaks are already in other figures
	if err := r.load.Servers.Pause(follower); err != nil {
		return err
	}
	most := backlog + max(busyBacklogs*backlog, (&Load{Size: r.load.Size}).backlog())
	r.publish(func(f *feed, ctx context.Context) error {
		return f.stream(ctx, share(most, len(r.feeds), f.number-1))
	})
	for published() < int64(backlog) {
		if err := r.sleep(readyPoll); err != nil {
			return err
		}
	}
	missed, began := published(), time.Now()
	if err := r.load.Servers.Resume(follower); err != nil {
		return err
	}
	r.enter("catch up under load", published)
	if err := r.caughtUp(follower); err != nil {
		return err
	}
	took, meanwhile := time.Since(began), published()-missed
	more["busy_missed_messages"], more["busy_catchup_s"] = float64(missed), rounded(took.Seconds())
	r.rates(more, "busy_catchup", missed, took)
	r.rates(more, "busy_publish", meanwhile, took)
	return r.rest(follower, more)
}

// rest stops the publishers. It compares the memory of the largest server under load
// with its memory after some idle time.
func (r *run) rest(follower string, more map[string]float64) error {
	r.over.Store(true)
	r.publishing.Wait()
	r.enter("catch up with the rest", uncounted)
	if err := r.caughtUp(follower); err != nil {
		return err
	}
	r.noteMemory() // a short catch-up may fall between two samples
	more["busy_rss_anon"] = float64(r.peak.Load())
	r.enter("rest", uncounted)
	if err := r.sleep(memoryRest); err != nil || r.load.Usage == nil {
		return err
	}
	u, err := r.load.Usage()
	more["busy_rss_anon_later"] = float64(u.RSS)
	return err
}
