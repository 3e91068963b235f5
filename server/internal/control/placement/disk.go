package placement

import (
	"time"

	"github.com/perdure/perdure/internal/histogram"
)

// A leader confirms nothing before its own disk has it, while a slow follower delays nobody. So a leader hands over if a
// majority has much quicker disks.
//
// Invariant: such a slow disk gets no leadership unasked until it has been quick for [ShunnedFor]. Meanwhile
// it counts for no quick majority. So leadership does not circle, even if leading itself makes a disk slow.
//
// Example: the syncs of s1 take 120 ms, and those of s2 and s3 take 1 ms. After two windows, s1 hands over. It stays a
// follower although the definition prefers it.

const (
	// ShunnedFor is how long a disk that was slow must be quick before it leads again.
	ShunnedFor = 5 * time.Minute
	// A window of syncs ends when it has both this length and this number of syncs.
	windowTime  = 3 * time.Second
	windowSyncs = 3
	// muchSlower is the least ratio between a slow disk and a quick one.
	muchSlower = 5
)

// Disk follows the syncs of one log engine. The zero value has seen none.
type Disk struct {
	began   time.Duration    // the open window
	before  histogram.Counts // at its beginning
	medians [2]time.Duration // of the last two windows, the newest first

	slow         time.Duration // the median with which it was shunned; 0 when it is quick again
	shunnedUntil time.Duration
}

// DiskReport is what a server tells a leader about its disk.
type DiskReport struct {
	Sync    time.Duration `json:"sync"` // the worse of the last two medians
	Shunned bool          `json:"shunned"`
}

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
	return DiskReport{Sync: max(d.medians[0], d.medians[1]), Shunned: d.slow > 0 || now < d.shunnedUntil}
}

// Quicker returns the servers with much quicker disks, if they have a majority of the votes. voters has the server of each
// voter. A server without a report does not count.
func (d *Disk) Quicker(voters []uint64, reports map[uint64]DiskReport) (servers []uint64) {
	for _, server := range voters {
		r, ok := reports[server]
		if ok && !r.Shunned && muchSlower*r.Sync <= d.Sync() {
			servers = append(servers, server)
		}
	}
	if 2*len(servers) <= len(voters) {
		return nil
	}
	return servers
}
