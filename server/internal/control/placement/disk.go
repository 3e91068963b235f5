package placement

import (
	"time"

	"github.com/perdure/perdure/internal/histogram"
)

// A leader confirms nothing before its own disk has it, while a slow follower delays nobody. So a server gives way if a
// majority has much quicker disks. That one comparison decides for a slow disk and for a hung one. If all disks are
// bad, a handover or a reconnection would only add to the wait.
//
// Invariant: a slow disk gets no leadership unasked until it has been quick for [ShunnedFor]. Meanwhile
// it counts as quick only beside a hung one. So leadership does not circle, even if leading itself makes a disk slow.
//
// Example: the syncs of s1 take 120 ms, and those of s2 and s3 take 1 ms. After two windows, s1 hands over. It stays a
// follower although the definition prefers it. If all three wait 1.5 s for each sync, s1 keeps the lead.

const (
	// ShunnedFor is how long a disk that was slow must be quick before it leads again.
	ShunnedFor = 5 * time.Minute
	// A window of syncs ends when it has both this length and this number of syncs.
	windowTime  = 3 * time.Second
	windowSyncs = 3
	// muchSlower is the least ratio between a slow disk and a quick one.
	muchSlower = 5
	// hangsFrom is how long one call must have waited before the server compares its disk. From then on, async waits for it too.
	hangsFrom = 2 * time.Second
	// waitMemory is how long a disk remembers a long call. Otherwise it would seem quick between two of them.
	waitMemory = 2 * windowTime
)

// Disk follows the syncs of one log engine. The zero value has seen none.
type Disk struct {
	began   time.Duration    // the open window
	before  histogram.Counts // at its beginning
	medians [2]time.Duration // of the last two windows, the newest first

	hung             time.Duration // how long the oldest call has waited now
	waited, waitedAt time.Duration // the longest recent wait, and when it was seen

	slow         time.Duration // the median with which it was shunned; 0 when it is quick again
	shunnedUntil time.Duration
}

// DiskReport is what a server tells a leader about its disk.
type DiskReport struct {
	Sync    time.Duration `json:"sync"` // the worse of the last two medians
	Shunned bool          `json:"shunned"`
	Waited  time.Duration `json:"waited"` // the longest recent call
}

// SeeWait takes for how long the oldest call of the disk has not returned.
func (d *Disk) SeeWait(now, hung time.Duration) {
	d.hung = hung
	if hung >= d.waited || now-d.waitedAt > waitMemory {
		d.waited, d.waitedAt = hung, now
	}
}

// Hangs reports whether a call of the disk is long overdue.
func (d *Disk) Hangs() bool { return d.hung >= hangsFrom }

// See takes the counts of all syncs so far. now is monotonic.
func (d *Disk) See(now time.Duration, all histogram.Counts) {
	window := all
	for i, n := range d.before.Buckets {
		window.Buckets[i] -= n
	}
	if now-d.began < windowTime || window.Total() < windowSyncs {
		return
	}
	d.began, d.before = now, all
	d.medians = [2]time.Duration{median(window), d.medians[0]}
	if d.slow > 0 && 2*max(d.medians[0], d.medians[1]) <= d.slow {
		d.slow, d.shunnedUntil = 0, now+ShunnedFor
	}
}

// median returns the lower bound of the bucket with the median.
func median(c histogram.Counts) (bound time.Duration) {
	var seen uint64
	for i, upper := range histogram.Bounds {
		seen += c.Buckets[i]
		if 2*seen >= c.Total() {
			break
		}
		bound = upper
	}
	return bound
}

// Sync returns a time that most syncs have exceeded in both of the last two windows.
func (d *Disk) Sync() time.Duration { return min(d.medians[0], d.medians[1]) }

// Slow returns what Sync was at the last Shun, or 0 if the disk has become quicker since.
func (d *Disk) Slow() time.Duration { return d.slow }

// Shun records that the disk is too slow to lead.
func (d *Disk) Shun() { d.slow = d.Sync() }

// Report describes the disk to a leader.
func (d *Disk) Report(now time.Duration) DiskReport {
	return DiskReport{Sync: max(d.medians[0], d.medians[1]), Shunned: d.slow > 0 || now < d.shunnedUntil || d.Hangs(), Waited: max(1, d.waited)}
}

// Quicker returns the servers with much quicker disks, if they have a majority of the votes. voters has the server of each
// voter. A server without a report does not count. Syncs below slow are no reason to give way.
func (d *Disk) Quicker(slow time.Duration, voters []uint64, reports map[uint64]DiskReport) (servers []uint64) {
	for _, server := range voters {
		r, ok := reports[server]
		if ok && d.muchSlowerThan(r, slow) {
			servers = append(servers, server)
		}
	}
	if 2*len(servers) <= len(voters) {
		return nil
	}
	return servers
}

func (d *Disk) muchSlowerThan(other DiskReport, slow time.Duration) bool {
	if d.Hangs() {
		return muchSlower*other.Waited <= d.hung
	}
	return d.Sync() >= slow && !other.Shunned && muchSlower*other.Sync <= d.Sync()
}
