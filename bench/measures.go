package bench

import (
	"maps"
	"slices"
	"strings"
)

// measure is a measured number of Figures.
type measure struct {
	key string // of the JSON
	get func(*Figures) float64
	set func(*Figures, float64)
}

func of[T int64 | float64](key string, field func(*Figures) *T) measure {
	return measure{
		key: key,
		get: func(f *Figures) float64 { return float64(*field(f)) },
		set: func(f *Figures, v float64) { *field(f) = T(v) },
	}
}

// measures are the numbers of every scenario, in the order in which they are shown.
var measures = []measure{
	of("messages", func(f *Figures) *int64 { return &f.Messages }),
	of("seconds", func(f *Figures) *float64 { return &f.Seconds }),
	of("msgs_per_s", func(f *Figures) *float64 { return &f.MsgsPerSec }),
	of("mb_per_s", func(f *Figures) *float64 { return &f.MBPerSec }),
	of("p50_us", func(f *Figures) *int64 { return &f.P50 }),
	of("p99_us", func(f *Figures) *int64 { return &f.P99 }),
	of("max_us", func(f *Figures) *int64 { return &f.Max }),
	of("measured", func(f *Figures) *int64 { return &f.Measured }),
	of("receive_p50_us", func(f *Figures) *int64 { return &f.ReceiveP50 }),
	of("receive_p99_us", func(f *Figures) *int64 { return &f.ReceiveP99 }),
	of("receive_max_us", func(f *Figures) *int64 { return &f.ReceiveMax }),
	of("receive_measured", func(f *Figures) *int64 { return &f.ReceiveMeasured }),
	of("servers_cpu_s_per_million", func(f *Figures) *float64 { return &f.ServersCPU }),
	of("clients_cpu_s_per_million", func(f *Figures) *float64 { return &f.ClientsCPU }),
	of("written_per_byte", func(f *Figures) *float64 { return &f.WrittenPerByte }),
	of("fsyncs", func(f *Figures) *int64 { return &f.Fsyncs }),
	of("fsyncs_per_million", func(f *Figures) *float64 { return &f.FsyncsPerMillion }),
	of("allocs_per_message", func(f *Figures) *float64 { return &f.Allocs }),
	of("alloc_bytes_per_message", func(f *Figures) *float64 { return &f.AllocBytes }),
	of("peak_rss", func(f *Figures) *int64 { return &f.PeakRSS }),
	of("peak_rss_anon", func(f *Figures) *int64 { return &f.PeakAnon }),
	of("minor_faults_per_mib", func(f *Figures) *float64 { return &f.Faults }),
	of("context_switches_per_message", func(f *Figures) *float64 { return &f.Switches }),
}

// isCount reports whether a key counts the work of a run, and not its cost or speed.
func isCount(key string) bool {
	return slices.Contains([]string{"messages", "seconds", "measured", "receive_measured", "fsyncs", "settled_s", "kills", RateReached,
		"busy_missed_messages", "messages_per_receive"}, key)
}

// zeroIsUnknown reports whether 0 means unknown for a number: the server was on
// another machine or did not answer, or an older version wrote the report.
func zeroIsUnknown(key string) bool {
	return slices.Contains([]string{
		"servers_cpu_s_per_million", "clients_cpu_s_per_million", "written_per_byte", "fsyncs_per_million",
		"allocs_per_message", "alloc_bytes_per_message", "peak_rss", "peak_rss_anon",
		"minor_faults_per_mib", "context_switches_per_message", "busy_rss_anon", "busy_rss_anon_later",
	}, key)
}

// Higher reports whether a higher number is better.
func Higher(key string) bool { return strings.HasSuffix(key, "_per_s") || key == shareOfGRPC }

// Numbers returns all measured numbers by key, including those of single scenarios.
func (f *Figures) Numbers() map[string]float64 {
	all := maps.Clone(f.More)
	if all == nil {
		all = map[string]float64{}
	}
	for _, m := range measures {
		all[m.key] = m.get(f)
	}
	return all
}

// keys returns the keys of the numbers of several figures, in the order in which they
// are shown: first measures, then the sorted keys that only some scenarios have.
func keys(list ...*Figures) []string {
	var common []string
	for _, m := range measures {
		common = append(common, m.key)
	}
	more := map[string]bool{}
	for _, f := range list {
		for key := range f.More {
			more[key] = true
		}
	}
	return append(common, slices.Sorted(maps.Keys(more))...)
}
