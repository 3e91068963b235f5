package democmd

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// Report is the output of `demo -o json`. Its keys are stable.
type Report struct {
	Published         int                `json:"published"`
	Confirmed         int                `json:"confirmed"`
	Durables          map[string]Durable `json:"durables"`
	Killed            string             `json:"killed"`
	NewLeader         string             `json:"new_leader"`
	FailoverMS        int64              `json:"failover_ms"`
	PublishP50        int64              `json:"publish_p50_us"`
	PublishP99        int64              `json:"publish_p99_us"`
	ReplicasIdentical bool               `json:"replicas_identical"`

	replicas string // how they differ
}

// Durable has the deliveries of a durable.
type Durable struct {
	Delivered   int   `json:"delivered"`   // deliveries, repeated ones included
	Distinct    int   `json:"distinct"`    // messages
	Redelivered int   `json:"redelivered"` // deliveries with a count above 0
	Lost        int   `json:"lost"`        // confirmed and never delivered
	OutOfOrder  int   `json:"out_of_order"`
	Duplicated  int   `json:"duplicated"` // published once, stored twice
	Pending     int64 `json:"pending"`    // at the end; -1 is unknown
}

func (d *demo) report(sent *publication) *Report {
	return &Report{
		Published: sent.published, Confirmed: sent.count(),
		Durables: map[string]Durable{"audit": d.audit.figures(sent), "delays": d.delays.figures(sent)},
		Killed:   d.killed, NewLeader: sent.newLeader, FailoverMS: sent.failover.Milliseconds(),
		PublishP50: sent.latency.ValueAtQuantile(50), PublishP99: sent.latency.ValueAtQuantile(99),
	}
}

// read enters the servers' status into the report. It returns true if all replicas have applied the
// same entry and no messages are pending, so that there is nothing left to wait for.
func (r *Report) read(s *client.Status) bool {
	settled := true
	for _, c := range s.Clusters {
		if c.Name != demoCluster {
			continue
		}
		for _, store := range c.Stores {
			for _, durable := range store.Durables {
				if f, ours := r.Durables[durable.Name]; ours && store.Name == demoStore {
					f.Pending = int64(durable.Pending)
					r.Durables[durable.Name] = f
					settled = settled && f.Pending == 0
				}
			}
		}
		same, hashes := len(c.Services) == demoServers, true
		var seen []string
		for _, service := range c.Services {
			first := c.Services[0]
			same = same && service.StateHash != "" && service.Applied == first.Applied
			hashes = hashes && service.StateHash == first.StateHash
			seen = append(seen, fmt.Sprintf("%s %s applied %d hash %s", service.Server, service.State, service.Applied, service.StateHash))
		}
		r.ReplicasIdentical = same && hashes
		r.replicas = strings.Join(seen, ", ")
		return same && settled
	}
	return false
}

// Wrong describes the faults that the report shows. It returns "" if there are none.
func (r *Report) Wrong() string {
	var list []string
	bad := func(n int, what string) {
		if n != 0 {
			list = append(list, fmt.Sprintf("%s %s", cli.Grouped(n), what))
		}
	}
	bad(r.Published-r.Confirmed, "messages were not confirmed")
	for _, name := range []string{"audit", "delays"} {
		f := r.Durables[name]
		bad(f.Lost, "confirmed messages never reached "+name)
		bad(f.Duplicated, "messages are stored twice, according to "+name)
		switch {
		case f.Pending < 0:
			list = append(list, "the cluster did not report how many messages are pending on "+name)
		case f.Pending > 0:
			bad(int(f.Pending), "messages are still pending on "+name)
		}
	}
	bad(r.Durables["audit"].OutOfOrder, "messages reached audit out of order")
	if !r.ReplicasIdentical {
		list = append(list, "the replicas differ: "+r.replicas)
	}
	return strings.Join(list, "; ")
}

func (r *Report) print(w io.Writer) {
	var rows [][]any
	for _, name := range []string{"audit", "delays"} {
		f := r.Durables[name]
		rows = append(rows, []any{
			name, cli.Grouped(f.Delivered), cli.Grouped(f.Distinct), cli.Grouped(f.Redelivered),
			cli.Grouped(f.Lost), cli.Grouped(f.OutOfOrder), cli.Grouped(f.Pending),
		})
	}
	cli.PrintTable(w, []string{"durable", "delivered", "distinct", "redelivered", "lost", "out of order", "pending"}, rows)
	identical := "identical"
	if !r.ReplicasIdentical {
		identical = "DIFFERENT"
	}
	fmt.Fprintln(w, "\nredelivered: deliveries with a count above 0, of messages that may have been delivered before")
	fmt.Fprintf(w, "published %s, confirmed %s; call to confirmation p50 %s us, p99 %s us\n"+
		"killed %s, then led by %s; next confirmation after %d ms; replicas %s\n",
		cli.Grouped(r.Published), cli.Grouped(r.Confirmed), cli.Grouped(r.PublishP50), cli.Grouped(r.PublishP99),
		r.Killed, r.NewLeader, r.FailoverMS, identical)
}

// watcher shows progress. On a terminal it updates one line; otherwise it prints a line each second.
type watcher struct {
	w         io.Writer
	terminal  bool
	total     int
	confirmed atomic.Int64
	began     time.Time
	quit      chan struct{}
	done      chan struct{}
	once      sync.Once

	mu struct {
		sync.Mutex      // guards w, too
		open       bool // the line on the terminal is not finished
	}
}

func newWatcher(w io.Writer, total int) *watcher {
	return &watcher{w: w, terminal: cli.IsTerminal(w), total: total, began: time.Now(), quit: make(chan struct{}), done: make(chan struct{})}
}

// say prints an event.
func (s *watcher) say(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.open {
		fmt.Fprintln(s.w)
		s.mu.open = false
	}
	fmt.Fprintf(s.w, "%6.1fs  "+format+"\n", append([]any{time.Since(s.began).Seconds()}, args...)...)
}

// start shows the progress until stop is called.
func (s *watcher) start(durables ...*consumption) {
	interval := time.Second
	if s.terminal {
		interval = 100 * time.Millisecond
	}
	go func() {
		defer close(s.done)
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-s.quit:
				return
			case <-tick.C:
				s.show(durables)
			}
		}
	}()
}

func (s *watcher) show(durables []*consumption) {
	text := fmt.Sprintf("confirmed %s of %s", cli.Grouped(s.confirmed.Load()), cli.Grouped(s.total))
	for _, c := range durables {
		text += fmt.Sprintf(", %s %s", c.durable, cli.Grouped(c.distinct()))
	}
	if !s.terminal {
		s.say("%s", text)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(s.w, "\r\x1b[K%6.1fs  %s", time.Since(s.began).Seconds(), text)
	s.mu.open = true
}

// stop ends the progress output. The caller must have called start.
func (s *watcher) stop() {
	s.once.Do(func() {
		close(s.quit)
		<-s.done
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.mu.open {
			fmt.Fprintln(s.w)
			s.mu.open = false
		}
	})
}
