package bench

import (
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Usage is what servers have used since they started. The difference between two
// values, except for memory, is what a run has used.
type Usage struct {
	Servers int           // running processes
	CPU     time.Duration // user and system, of all servers
	Written int64         // bytes written to disk by all servers, without those deleted earlier
	RSS     int64         // anonymous memory of the largest server, in bytes
	PeakRSS int64         // peak of resident memory since the process began, of the largest server, in bytes

	Faults   int64 // minor page faults of all servers
	Switches int64 // context switches of all servers, voluntary and involuntary
}

func (u *Usage) add(v Usage) {
	u.Servers += v.Servers
	u.CPU += v.CPU
	u.Written += v.Written
	u.Faults += v.Faults
	u.Switches += v.Switches
	u.RSS = max(u.RSS, v.RSS)
	u.PeakRSS = max(u.PeakRSS, v.PeakRSS)
}

// Figures is the result of a run, with its load. Times are in microseconds.
type Figures struct {
	Scenario   string  `json:"scenario"`
	Messages   int64   `json:"messages"` // confirmed, or received by each durable
	Seconds    float64 `json:"seconds"`
	MsgsPerSec float64 `json:"msgs_per_s"`
	MBPerSec   float64 `json:"mb_per_s"` // of bodies, 1 MB = 1,000,000 bytes

	P50      int64 `json:"p50_us"` // publish to confirmation
	P99      int64 `json:"p99_us"`
	Max      int64 `json:"max_us"`
	Measured int64 `json:"measured"` // number of times behind these percentiles

	ReceiveP50      int64 `json:"receive_p50_us,omitempty"` // publish to receive
	ReceiveP99      int64 `json:"receive_p99_us,omitempty"`
	ReceiveMax      int64 `json:"receive_max_us,omitempty"`
	ReceiveMeasured int64 `json:"receive_measured,omitempty"`

	ServersCPU     float64 `json:"servers_cpu_s_per_million"` // all servers; 0 if unknown
	ClientsCPU     float64 `json:"clients_cpu_s_per_million"` // this process
	WrittenPerByte float64 `json:"written_per_byte"`          // to the disk of each server, per byte of body; 0 if unknown

	// Counted by all servers; 0 if one did not answer.
	Fsyncs           int64   `json:"fsyncs"`
	FsyncsPerMillion float64 `json:"fsyncs_per_million"`
	Allocs           float64 `json:"allocs_per_message"`
	AllocBytes       float64 `json:"alloc_bytes_per_message"`

	PeakRSS  int64 `json:"peak_rss"`      // resident, bytes, of the largest server; since it was started
	PeakAnon int64 `json:"peak_rss_anon"` // anonymous, bytes, of the largest server; sampled

	// Of all servers; 0 if unknown.
	Faults   float64 `json:"minor_faults_per_mib"`         // per MiB of bodies
	Switches float64 `json:"context_switches_per_message"` // voluntary and involuntary

	Interested bool   `json:"interested"` // whether a durable kept the messages
	Durability string `json:"durability"`
	Protocol   string `json:"protocol,omitempty"`
	By         string `json:"by,omitempty"` // BySubject, or empty
	Size       int    `json:"size,omitempty"`
	Servers    int    `json:"servers,omitempty"` // 0 if unknown
	Publishers int    `json:"publishers,omitempty"`
	Window     int    `json:"window,omitempty"`
	Batch      int    `json:"batch,omitempty"`
	Together   int    `json:"together,omitempty"`
	Sync       bool   `json:"sync"`
	Rate       int    `json:"rate,omitempty"`
	Workers    int    `json:"workers,omitempty"`
	Durables   int    `json:"durables,omitempty"`
	Matchers   int    `json:"matchers,omitempty"`
	Clusters   int    `json:"clusters,omitempty"`
	Queues     int    `json:"queues,omitempty"`
	Backlog    int    `json:"backlog,omitempty"`
	Prefetch   int    `json:"prefetch,omitempty"`
	Fast       bool   `json:"fast,omitempty"`
	TLS        bool   `json:"tls,omitempty"`
	RoundTrip  int64  `json:"round_trip_us,omitempty"` // added between the servers

	Count    int     `json:"count,omitempty"`      // if the load has a number of messages
	Duration float64 `json:"duration_s,omitempty"` // if the load has a duration
	Warmup   float64 `json:"warmup_s,omitempty"`   // before it

	// More has the figures of this scenario alone.
	More map[string]float64 `json:"more,omitempty"`

	// Windows has the confirmed messages a second in each window, in order. Only some
	// scenarios have windows, and a summary of several runs has none.
	Windows       []float64 `json:"windows_msgs_per_s,omitempty"`
	WindowSeconds int       `json:"window_s,omitempty"`

	// The curves of the times to confirm and to receive.
	Percentiles        []Percentile `json:"percentiles,omitempty"`
	ReceivePercentiles []Percentile `json:"receive_percentiles,omitempty"`

	// Timelines has the first kills of a failover; in a summary, those of all runs.
	Timelines []Timeline `json:"timelines,omitempty"`

	// Times and ReceiveTimes have the measured times, in microseconds. The percentiles
	// are computed from them.
	Times        *hdrhistogram.Histogram `json:"-"`
	ReceiveTimes *hdrhistogram.Histogram `json:"-"`
}

// moment is the state of all counters at one time.
type moment struct {
	at       time.Time
	messages int64
	servers  Usage
	clients  time.Duration
	counts   Counts
	counted  bool  // whether counts is known
	when     int64 // messages that were done when the servers had answered

	clientAllocs   uint64
	clientSwitches int64
}

// rates computes the figures that follow from the difference of two moments.
func (f *Figures) rates(from, to moment) {
	seconds := to.at.Sub(from.at).Seconds()
	f.Messages = to.messages - from.messages
	f.Seconds = rounded(seconds)
	f.MsgsPerSec = math.Round(ratio(float64(f.Messages), seconds))
	f.MBPerSec = rounded(ratio(float64(f.Messages)*float64(f.Size)/1e6, seconds))
	millions := float64(f.Messages) / 1e6
	f.ServersCPU = rounded(ratio((to.servers.CPU - from.servers.CPU).Seconds(), millions))
	f.ClientsCPU = rounded(ratio((to.clients - from.clients).Seconds(), millions))
	// A server that was killed or started in between has also written.
	servers := max(from.servers.Servers, to.servers.Servers)
	payload := float64(f.Messages) * float64(f.Size) * float64(servers)
	f.WrittenPerByte = rounded(ratio(float64(to.servers.Written-from.servers.Written), payload))
	f.PeakRSS = to.servers.PeakRSS
	f.Faults = rounded(ratio(float64(to.servers.Faults-from.servers.Faults), float64(f.Messages)*float64(f.Size)/(1<<20)))
	f.Switches = finely(ratio(float64(to.servers.Switches-from.servers.Switches), float64(f.Messages)))
	if from.counted && to.counted {
		done := to.counts.minus(from.counts)
		messages := float64(to.when - from.when) // the servers took some time to answer
		f.Fsyncs = int64(done.Fsyncs)
		f.FsyncsPerMillion = rounded(ratio(float64(done.Fsyncs), messages/1e6))
		f.Allocs = rounded(ratio(float64(done.Objects), messages))
		f.AllocBytes = rounded(ratio(float64(done.Bytes), messages))
	}
}

// percentiles computes the figures that follow from the histograms.
func (f *Figures) percentiles() {
	if h := f.Times; h != nil {
		f.P50, f.P99, f.Max, f.Measured = h.ValueAtQuantile(50), h.ValueAtQuantile(99), h.Max(), h.TotalCount()
		f.Percentiles = curveOf(h)
	}
	if h := f.ReceiveTimes; h != nil {
		f.ReceiveP50, f.ReceiveP99, f.ReceiveMax, f.ReceiveMeasured = h.ValueAtQuantile(50), h.ValueAtQuantile(99), h.Max(), h.TotalCount()
		f.ReceivePercentiles = curveOf(h)
	}
}

// longest is the longest time that is recorded; longer ones count as this one.
const longest = 10 * time.Minute

// newTimes returns a histogram of microseconds with three digits.
func newTimes() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, longest.Microseconds(), 3)
}

// record adds a time.
func record(h *hdrhistogram.Histogram, d time.Duration) {
	// A value within the bounds causes no error.
	_ = h.RecordValue(min(max(d, time.Microsecond), longest).Microseconds())
}

// ratio returns a / b, or 0 if b is 0.
func ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// rounded keeps three decimals, which is more precise than the measurement.
func rounded(f float64) float64 { return math.Round(f*1000) / 1000 }

// finely keeps six decimals, for small figures per message.
func finely(f float64) float64 { return math.Round(f*1e6) / 1e6 }
