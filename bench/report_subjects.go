package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/bench/internal/chart"
)

// entry is one load of one system, as a report draws it.
type entry struct {
	label   string // among the entries of its set
	series  int
	runs    int
	numbers map[string]chart.Spread
	curves  map[string][]Percentile // by the prefix of their keys: "" or "receive_"
	summary *Summary                // nil beside a peer
	unlike  []string                // why it is not comparable with the first entry of its set
}

// set is entries that are drawn together.
type set struct {
	label   string
	entries []*entry
	versus  bool // the first entry is the subject, and the others are its rivals
}

// subject is a section of a report: the loads of one scenario.
type subject struct {
	scenario, title, about string
	sets                   []set
	lead                   string // the label of the entries that are compared with rivals; empty if there are no rivals
	warnings               []string
}

func (s *subject) entries() []*entry {
	var all []*entry
	for _, set := range s.sets {
		all = append(all, set.entries...)
	}
	return all
}

func (s *subject) warn(text string) {
	if !slices.Contains(s.warnings, text) {
		s.warnings = append(s.warnings, text)
	}
}

// subjectsOf sorts results into sections: first the scenarios of perdure bench, and then
// the comparisons with peers.
func subjectsOf(list []Results) []*subject {
	var all []*subject
	var scenarios []string
	for _, r := range slices.Backward(list) {
		for _, s := range r.Loads {
			if !slices.Contains(scenarios, s.Scenario) {
				scenarios = append(scenarios, s.Scenario)
				all = append(all, subjectOf(s.Scenario, list))
			}
		}
	}
	for _, r := range list {
		for _, s := range peerSubjects(r.Peers) {
			if len(list) > 1 {
				s.about += " From " + r.Name + "."
			}
			all = append(all, s)
		}
	}
	return all
}

// subjectOf returns the section of a scenario. The last results that have the scenario
// are compared with the earlier ones.
func subjectOf(scenario string, list []Results) *subject {
	var sources []Results // the last first
	var loads []*Summary
	for _, r := range slices.Backward(list) {
		own := slices.DeleteFunc(slices.Clone(r.Loads), func(s *Summary) bool { return s.Scenario != scenario })
		if len(own) > 0 {
			sources, loads = append(sources, Results{Name: r.Name, Loads: own}), append(loads, own...)
		}
	}
	common := inCommon(loads)
	s := &subject{scenario: scenario, title: scenario}
	if about := About(scenario); about != "" {
		s.about = about + ". "
	}
	if len(common) > 0 {
		s.about += "Load: " + strings.Join(common, ", ") + "."
	}
	if len(sources) == 1 {
		s.sets = bySize(loads, common)
	} else {
		s.compare(sources, common)
	}
	for _, load := range loads {
		if reached, open := load.More[RateReached]; open && reached < RateEnough {
			s.warn(fmt.Sprintf("Overload: a run consumed only %.0f %% of its rate. Its times show a growing queue; measure again with a lower --rate.", 100*reached))
		}
		if !load.Interested && load.Measured > 0 {
			s.warn("No durable wanted the messages of a run, so its servers stored nothing.")
		}
	}
	return s
}

// bySize puts the loads of one run into sets: one for each size if they differ in more
// than their size, and otherwise one for all.
func bySize(loads []*Summary, common []string) []set {
	var sets []set
	var labels []string
	for _, load := range loads {
		size := sizeText(load.Size)
		i := slices.IndexFunc(sets, func(s set) bool { return s.label == size })
		if i < 0 {
			i, sets = len(sets), append(sets, set{label: size})
		}
		e := entryOf(load, load.label(append(slices.Clip(common), size)))
		if !slices.Contains(labels, e.label) {
			labels = append(labels, e.label)
		}
		e.series = slices.Index(labels, e.label)
		sets[i].entries = append(sets[i].entries, e)
	}
	if len(sets) > 1 && len(labels) > 1 {
		return sets
	}
	var all set
	for _, load := range loads {
		all.entries = append(all.entries, entryOf(load, load.label(common)))
	}
	return []set{all}
}

// compare makes a set of each load of the first source, with the matching loads of the
// others. A load without a match gets a set of its own.
func (s *subject) compare(sources []Results, common []string) {
	s.lead = sources[0].Name
	leads := sources[0].Loads
	for _, load := range leads {
		s.sets = append(s.sets, set{entries: []*entry{entryOf(load, s.lead)}, versus: true})
	}
	for series, r := range sources[1:] {
		for i, at := range pair(leads, r.Loads) {
			e := entryOf(r.Loads[i], r.Name)
			e.series = series + 1
			if at < 0 {
				s.sets = append(s.sets, set{entries: []*entry{e}})
				s.warn(fmt.Sprintf("Some loads of %s have no counterpart in %s.", r.Name, s.lead))
				continue
			}
			s.sets[at].entries = append(s.sets[at].entries, e)
			e.unlike = append(Unlike(leads[at], e.summary), unlikeLoads(leads[at], e.summary)...)
			for _, reason := range e.unlike {
				s.warn(fmt.Sprintf("Not comparable: %s and %s, because %s.", s.lead, r.Name, reason))
			}
			if leads[at].Host == nil || e.summary.Host == nil {
				s.warn("An earlier version wrote one of the files, and did not record the machine. The ratios hold only if all runs used the same one.")
			}
		}
	}
	for i := range s.sets {
		var loads []*Summary
		for _, e := range s.sets[i].entries {
			loads = append(loads, e.summary)
		}
		if len(s.sets) > 1 {
			s.sets[i].label = cmp.Or(strings.Join(without(inCommon(loads), common), ", "), loads[0].label(common))
		}
	}
}

// pair returns for each of others the index of its load in leads, or -1. It takes equal
// loads first, and then loads of the same size.
func pair(leads, others []*Summary) []int {
	at := slices.Repeat([]int{-1}, len(others))
	taken := make([]bool, len(leads))
	for _, equal := range []bool{true, false} {
		for i, other := range others {
			for k, lead := range leads {
				if at[i] < 0 && !taken[k] && lead.Size == other.Size && (!equal || sameLoad(lead.Figures, other.Figures)) {
					at[i], taken[k] = k, true
				}
			}
		}
	}
	return at
}

// unlikeLoads says how two loads differ, if they do.
func unlikeLoads(a, b *Summary) []string {
	if sameLoad(a.Figures, b.Figures) {
		return nil
	}
	var reasons []string
	other := b.Figures
	if a.Durability != b.Durability {
		reasons = append(reasons, fmt.Sprintf("the durability differs: %s against %s", a.Durability, b.Durability))
		other.Durability = a.Durability
	}
	if !sameLoad(a.Figures, other) {
		only := func(x, y []string) string { return cmp.Or(strings.Join(without(x, y), ", "), "the default") }
		reasons = append(reasons, fmt.Sprintf("the loads differ: %s against %s", only(a.parts(), other.parts()), only(other.parts(), a.parts())))
	}
	return reasons
}

func entryOf(s *Summary, label string) *entry {
	e := &entry{
		label: label, runs: s.Runs, summary: s, numbers: map[string]chart.Spread{},
		curves: map[string][]Percentile{"": s.Percentiles, "receive_": s.ReceivePercentiles},
	}
	for key, v := range s.Numbers() {
		if _, own := s.More[key]; own || v != 0 { // a common number that is 0 was not measured
			e.numbers[key] = chart.Spread{Median: v, Low: s.Min[key], High: s.Max[key]}
		}
	}
	return e
}

// label names a load by the parts that are not common.
func (s *Summary) label(common []string) string {
	if own := without(s.parts(), common); len(own) > 0 {
		return strings.Join(own, ", ")
	}
	return "default"
}

// inCommon returns the parts that the descriptions of all loads have.
func inCommon(loads []*Summary) []string {
	common := loads[0].parts()
	for _, s := range loads[1:] {
		common = without(common, without(common, s.parts()))
	}
	return common
}

func without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(unwanted, s) })
}

// peerNames has the names under which a report shows peers.
var peerNames = map[string]string{"nats": "NATS", "rabbitmq": "RabbitMQ", "limit": "the naked pipeline"}

// peerSubjects returns a section for each scenario, durability and peer, with a set for
// each size.
func peerSubjects(rows []PeerRow) []*subject {
	var all []*subject
	for _, r := range rows {
		peer := cmp.Or(peerNames[r.PeerName], r.PeerName)
		title := fmt.Sprintf("%s, %s, beside %s", r.Scenario, r.Durability, peer)
		if r.RoundTrip > 0 {
			title += ", " + roundTripText(r.RoundTrip)
		}
		i := slices.IndexFunc(all, func(s *subject) bool { return s.title == title })
		if i < 0 {
			i, all = len(all), append(all, &subject{scenario: r.Scenario, title: title, lead: "Perdure", about: r.about()})
		}
		s, size := all[i], sizeText(r.Size)
		k := slices.IndexFunc(s.sets, func(s set) bool { return s.label == size })
		if k < 0 {
			k, s.sets = len(s.sets), append(s.sets, set{label: size, versus: true, entries: []*entry{{label: s.lead}, {label: peer, series: 1}}})
		}
		prefix := ""
		received := r.Scenario == "latency" || strings.HasPrefix(r.Scenario, "everyday/") ||
			strings.HasPrefix(r.Scenario, "amqp/") && r.Scenario != "amqp/lone" // these time the messages until then
		if received && strings.HasSuffix(r.Unit, "_us") {
			prefix = "receive_"
		}
		s.sets[k].entries[0].add(r, prefix, chart.Spread{Median: r.Ours, Low: r.OursMin, High: r.OursMax}, r.OursPercentiles)
		s.sets[k].entries[1].add(r, prefix, chart.Spread{Median: r.Peer, Low: r.PeerMin, High: r.PeerMax}, r.PeerPercentiles)
	}
	return all
}

// about says how the two sides of a row were measured.
func (r PeerRow) about() string {
	text := "Both systems had the same load, and took turns on one machine."
	if r.PeerName == "nats" && r.Durability == "async" {
		text += " Their durability is not equal: Perdure syncs every 100 ms, and NATS every 2 minutes."
	}
	return text
}

// add adds one side of a row.
func (e *entry) add(r PeerRow, prefix string, v chart.Spread, curve []Percentile) {
	if e.numbers == nil {
		e.numbers, e.curves = map[string]chart.Spread{}, map[string][]Percentile{}
	}
	if e.runs = r.Runs; r.Runs < 2 {
		v.Low, v.High = 0, 0
	}
	key := prefix + r.Unit
	if r.Unit == "cpu_s_per_million" {
		key = "servers_" + r.Unit
	}
	e.numbers[key] = v
	if len(curve) > 0 {
		e.curves[prefix] = curve
	}
}
