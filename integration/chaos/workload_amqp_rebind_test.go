package chaos

import (
	"errors"
	"time"
)

// rebindBurst is how many changes follow each other without a pause.
const rebindBurst = 6

// rebind is flip for the optimistic publishes of a gateway. Each lone publish races with the news of the last change. Its outdated route would
// still lead to two queues, so only the condition on the routes can stop it. Each life uses either confirms or transactions.
func (b *doorBook) rebind(l *life, v *visit) (err error) {
	store := func(p post) error { return v.confirm(b.confirmedAt(v), p) }
	if l.rng.IntN(2) == 0 {
		err = v.Confirm(false)
	} else {
		err = v.Tx()
		store = func(p post) error { return b.commitAlone(v, p) }
	}
	if err != nil {
		return err
	}
	other := workingDoor(l, v)
	if other == nil {
		return v.ctx.Err()
	}
	defer func() { err = other.leave(err) }()
	for n := 1; n <= 3*rebindBurst; n++ {
		if err := b.setBinding(other, l.name, n%2 == 1); err != nil {
			return err
		}
		other.renew()
		if err := store(b.routed(l, l.name)); err != nil {
			return err
		}
		l.step()
		if n%rebindBurst == 0 && !l.every(1500*time.Millisecond) { // longer than a gateway pauses after such a conflict
			break
		}
	}
	return nil
}

// setBinding adds or removes a binding of the queue flips, and records that.
func (b *doorBook) setBinding(v *visit, key string, bound bool) error {
	return b.change(key, bound, func() error {
		if bound {
			return v.QueueBind("flips", key, routes, false, nil)
		}
		return v.QueueUnbind("flips", key, routes, nil)
	})
}

// commitAlone stores a message in a transaction of its own.
func (b *doorBook) commitAlone(v *visit, p post) error {
	if err := errors.Join(failure(v.send(p)), v.TxCommit()); err != nil {
		return err
	}
	b.confirmedAt(v)(p)
	v.renew()
	return nil
}
