package bench

import (
	"context"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// Counts are the sums of the counters that all servers keep.
type Counts struct {
	Fsyncs  uint64 // of the log engines
	Objects uint64 // allocated on the heap
	Bytes   uint64 // allocated on the heap
}

func (c Counts) plus(p client.ProcessStatus) Counts {
	return Counts{c.Fsyncs + p.Fsyncs, c.Objects + p.AllocatedObjects, c.Bytes + p.AllocatedBytes}
}

func (c Counts) minus(d Counts) Counts {
	return Counts{c.Fsyncs - d.Fsyncs, c.Objects - d.Objects, c.Bytes - d.Bytes}
}

// counters adds up the counts of all servers. A restarted process counts from 0, so
// counters keeps the last known counts of the process before it.
type counters struct {
	past   Counts // of processes that have ended
	last   map[string]client.ProcessStatus
	killed map[string]bool
}

// see takes the answers of all servers, with nil for a server that did not answer.
// It returns the sum, and whether it is complete: only killed servers may be
// missing.
func (c *counters) see(answers map[string]*client.ProcessStatus) (Counts, bool) {
	if c.last == nil {
		c.last = map[string]client.ProcessStatus{}
	}
	all := len(answers) > 0
	for name, now := range answers {
		before, seen := c.last[name]
		if now == nil {
			all = all && seen && c.killed[name]
			continue
		}
		if seen && before.Incarnation != now.Incarnation {
			c.past = c.past.plus(before)
		}
		c.last[name] = *now
		delete(c.killed, name)
	}
	sum := c.past
	for _, p := range c.last {
		sum = sum.plus(p)
	}
	return sum, all
}

// gone notes that a server was killed. It cannot answer until it is started again.
func (c *counters) gone(name string) {
	if c.killed == nil {
		c.killed = map[string]bool{}
	}
	c.killed[name] = true
}

// admin returns the client that asks servers for their counters.
func (r *run) admin() (*admin.Client, error) {
	if r.asking == nil {
		c, err := r.connect("bench-status")
		if err != nil {
			return nil, err
		}
		r.asking = admin.New(c)
	}
	return r.asking, nil
}

// status asks the servers for their status.
func (r *run) status(ctx context.Context) (*client.Status, error) {
	admin, err := r.admin()
	if err != nil {
		return nil, err
	}
	return admin.Status(ctx)
}

// awaitStatus asks for the status at intervals until reached accepts one.
func (r *run) awaitStatus(every time.Duration, reached func(*client.Status) bool) error {
	for {
		s, err := r.status(r.ctx)
		if err != nil || reached(s) {
			return err
		}
		if err := r.sleep(every); err != nil {
			return err
		}
	}
}

// count asks the servers for their counts. It does not fail if a server does not
// answer in time.
func (r *run) count(ctx context.Context) (Counts, bool, error) {
	if r.load.Broker != nil {
		return Counts{}, false, nil
	}
	admin, err := r.admin()
	if err != nil {
		return Counts{}, false, err
	}
	answers, err := admin.Processes(ctx)
	if err != nil {
		return Counts{}, false, context.Cause(r.ctx)
	}
	sum, known := r.counters.see(answers)
	return sum, known, nil
}

// keepCounts asks the servers for their counts before one of them is killed.
func (r *run) keepCounts(name string) error {
	_, _, err := r.count(r.ctx)
	r.counters.gone(name)
	return err
}

// kill kills a server, and keeps its counts.
func (r *run) kill(name string) error {
	if err := r.keepCounts(name); err != nil {
		return err
	}
	return r.load.Servers.Kill(name)
}
