package memory

import "slices"

// Stage says how short of memory a server is. Each stage includes the effects of the lower ones. Servers exchange
// the numbers, and a metric shows them.
type Stage int

// The stages.
const (
	Enough    Stage = iota
	Low             // the server warns
	Short           // large stores refuse messages
	Full            // all stores refuse messages
	Spent           // clusters refuse loads, links, new durables and the surplus of workers
	Exhausted       // large stores refuse all messages of workers
)

// begins has the percentage of the limit at which each stage begins. The rest is for garbage, the program and the peak of a start.
var begins = [...]uint64{Low: 40, Short: 50, Full: 60, Spent: 70, Exhausted: 75}

// ends has the percentage below which each stage ends. The last three end early: a fast publisher can overshoot into them, and they
// stop stores that are not to blame.
var ends = [...]uint64{Low: 35, Short: 45, Full: 59, Spent: 69, Exhausted: 74}

// largeFrom is the percentage of the limit from which a store is large.
const largeFrom = 5

// stage returns the stage of a server that was in another one, and now uses so many bytes.
func (l Limit) stage(was Stage, used uint64) Stage {
	for s := Exhausted; s > Enough; s-- {
		if used >= l.percent(begins[s]) || s <= was && used >= l.percent(ends[s]) {
			return s
		}
	}
	return Enough
}

// Shortage is what a server demands of the leaders of its clusters. It never changes. nil demands nothing.
type Shortage struct {
	Stage Stage    `json:"stage"`
	Large []uint64 `json:"large,omitempty"` // ids of stores, ascending
	Keys  uint64   `json:"keys,omitempty"`  // the automatic keys that each store may keep; 0: all
}

// Reached reports whether the server is in a stage, or in a higher one.
func (s *Shortage) Reached(stage Stage) bool { return s != nil && s.Stage >= stage }

// Stops reports whether a store must refuse messages.
func (s *Shortage) Stops(store uint64) bool {
	return s.Reached(Full) || s.Blames(store)
}

// Blames reports whether a store must refuse messages because it is large.
func (s *Shortage) Blames(store uint64) bool {
	return s.Reached(Short) && slices.Contains(s.Large, store)
}
