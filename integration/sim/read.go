package sim

import "github.com/perdure/perdure/cluster"

// readAgain is how long a reader waits before it asks once more, as cluster.Group does.
const readAgain = 200 * ms

// read has a node confirm a read. When it does, it must have every entry that was committed when
// the reader asked.
func (n *node) read() { n.readThen(func() {}) }

// readThen is read, and calls then in the turn that confirms it.
func (n *node) readThen(then func()) {
	w, p := n.w, n.process
	p.readers++
	p.waiting++
	number, epoch, owed := p.readers, w.epoch, w.judge.Last()
	open := true
	done := func() {
		if !open {
			return
		}
		open = false
		p.waiting--
		if n.leads == 0 {
			w.seen.hit(FollowerRead)
		}
		if applied := n.svc.Applied(); w.epoch == epoch && applied < owed {
			w.judge.Failf("replica %d confirms a read with the entries up to %d; %d was committed when the reader asked", n.replicaID, applied, owed)
		}
		then()
	}
	var ask func()
	ask = func() {
		if !open {
			return
		}
		n.call(func(cluster.Now) {
			if w.opts.Mutant == ReadLocally {
				done()
			} else if open {
				n.replica.Read(number, done)
			}
		})
		n.after(readAgain, ask)
	}
	ask()
}

// readSomewhere has some node confirm a read, now and then.
func (w *world) readSomewhere() {
	all := w.everyone()
	if n := all[w.rng.IntN(len(all))]; w.chance(w.setup.read) && n.up {
		n.read()
	}
}
