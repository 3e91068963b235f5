package faulty

// Hang says which calls of a disk do not return.
type Hang int

// The kinds of a hung disk. Each includes the one before it.
const (
	HangNothing Hang = iota
	HangSyncs
	HangWrites
)

// Hang lets calls of the disk wait until a later Hang releases them.
func (d *Disk) Hang(what Hang) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.hang = what
	d.released.Broadcast()
}

// await returns when calls of a kind do not hang.
func (d *Disk) await(kind Hang) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.mu.hang >= kind {
		d.released.Wait()
	}
}
