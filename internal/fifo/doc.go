// Package fifo has a first-in-first-out queue that reuses its memory. The queue has no bound and no lock:
// its owner provides both.
package fifo
