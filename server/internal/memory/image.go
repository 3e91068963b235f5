package memory

import (
	"sync"

	"github.com/perdure/perdure/internal/heap"
)

// A backup reads an image, which can be as large as the state. That must neither kill the server nor stop its publishers.
// So the stage does not count images, and a backup ends when the memory with them is nearly spent. If state and image take 30 %
// of the limit each, backup and publishers both continue. With 45 % each, the backup ends at 70 %, and the publishers continue.

const (
	// imageGrace is the percentage of the limit that an image may always take. So a full server can save a small cluster.
	imageGrace = 3
	// imageGarbage is the percentage by which garbage may pass the ceiling of an image before the image collects it.
	imageGarbage = 8
	// imageError is the factor by which an image may exceed its estimate, and still not count.
	imageError = 3
	// measureEvery is how many calls of Fits share one measurement. An image grows by a few KiB between two calls.
	measureEvery = 64
)

// images are the open images of a server.
type images struct {
	mu     sync.Mutex
	open   int
	most   uint64 // bytes that they may have
	before uint64 // the use when the first of them began
}

// without measures a heap, and leaves out the growth that the images explain.
func (x *images) without(h Heap, l Limit) heap.Use {
	x.mu.Lock()
	defer x.mu.Unlock()
	use := h.Measure()
	if use.Live >= l.percent(begins[Spent]+imageGarbage) { // an image that cannot end must not hide the danger
		return use
	}
	less := func(n uint64) uint64 { return n - min(x.most, n-min(n, x.before)) }
	return heap.Use{Live: less(use.Live), WithGarbage: less(use.WithGarbage)}
}

// Image accounts for the memory of one image. One goroutine uses it.
type Image struct {
	guard   *Guard
	most    uint64
	ceiling uint64
	calls   int
	loaded  bool
}

// OpenImage begins to account for an image with an estimated size. It returns nil if the guard refuses nothing.
// The methods accept that.
func (g *Guard) OpenImage(estimate uint64) *Image {
	if !g.enforces.Load() {
		return nil
	}
	x := &g.images
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.open == 0 {
		x.before = g.Heap.Measure().Live
	}
	i := &Image{guard: g, most: imageError * estimate, ceiling: max(g.Limit.percent(begins[Spent]), x.before+g.Limit.percent(imageGrace))}
	x.open++
	x.most += i.most
	return i
}

// Fits reports whether the work on the image may continue. Call it after each small piece.
func (i *Image) Fits() bool {
	if i == nil || i.loaded {
		return true
	}
	i.calls++
	if i.calls%measureEvery != 0 {
		return true
	}
	g := i.guard
	if use := g.Heap.Measure(); use.Live < i.ceiling && use.WithGarbage < i.ceiling+g.Limit.percent(imageGarbage) {
		return true
	}
	g.Heap.Collect()
	return g.Heap.Measure().Live < i.ceiling
}

// Loaded says that the image has its whole size. Further growth then counts for the stage, and does not end the backup.
func (i *Image) Loaded() {
	if i == nil {
		return
	}
	x, used := &i.guard.images, i.guard.sweep()
	x.mu.Lock()
	defer x.mu.Unlock()
	size := min(i.most, used-min(used, x.before))
	x.most -= i.most - size
	i.most, i.loaded = size, true
}

// sweep returns an upper bound of the use. It collects the garbage first if that could raise the stage.
func (g *Guard) sweep() uint64 {
	if all := g.Heap.Measure().WithGarbage; g.Limit.stage(Enough, all) == Enough {
		return all
	}
	g.Heap.Collect()
	return g.Heap.Measure().Live
}

// Close ends the account. The image must be garbage by then.
func (i *Image) Close() {
	if i == nil {
		return
	}
	g := i.guard
	g.sweep() // otherwise the image would count until the next collection
	g.images.mu.Lock()
	defer g.images.mu.Unlock()
	g.images.open--
	g.images.most -= i.most
}
