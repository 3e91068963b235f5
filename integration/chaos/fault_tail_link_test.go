package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
)

// These stores never move, so no cluster becomes empty. Only the fault lost-tail uses them.
var tailStores = []store{{name: "tail-main", keys: "retention: {time: 24h}"}, {name: "tail-second", keys: "retention: {time: 24h}", second: true}}

const tailLink = "{name: tail, from: [tail-main, tail-second], to: [tail-main, tail-second]}"

// useTailLink puts the second cluster on the last three servers, and publishes at both ends of the link. The caller lets
// the first three servers lose their tail, waits until the realm has healed, and then calls check.
func (u *turn) useTailLink() (check, stop func(), err error) {
	if !u.hasSecond() {
		return func() {}, func() {}, nil
	}
	err = u.await(func(ctx context.Context) error {
		return editRealm(ctx, u.admin, func(def *realm.Realm) error { place(def.Cluster("second"), u.fleet.Nodes[2:]...); return nil })
	})
	if err != nil || !u.heals() {
		return nil, nil, errors.Join(errors.New("the second cluster does not move"), err)
	}
	if err := u.leadFrom(u.fleet.Nodes[4], u.partOf("tail-second")); err != nil { // without a leader, forceQuorums might form it again
		return nil, nil, err
	}
	loser, keeper := u.ledger("tail-main"), u.ledger("tail-second")
	toLoser, err1 := u.cast.auditor.Publisher(u.ctx, loser.store)
	toKeeper, err2 := u.cast.auditor.Publisher(u.ctx, keeper.store)
	if err := errors.Join(err1, err2); err != nil {
		return nil, nil, err
	}
	loserContinues, stopLoser := u.keepPublishing(loser, toLoser, beat)
	keeperContinues, stopKeeper := u.keepPublishing(keeper, toKeeper, beat)
	stop = func() { stopLoser(); stopKeeper() }
	if !loserContinues() {
		stop()
		return nil, nil, errors.New("the publisher makes no progress")
	}
	return func() {
		if !loserContinues() || !keeperContinues() {
			return
		}
		stop()
		if err := u.await(func(ctx context.Context) error { return u.auditTailLink(ctx, loser, keeper) }); err != nil {
			u.violate(crossesOnce, "after main has lost its tail: %v", err)
		}
	}, stop, nil
}

// auditTailLink returns nil when the link has made up for the loss.
func (u *turn) auditTailLink(ctx context.Context, loser, keeper *ledger) error {
	atLoser, err1 := browse(ctx, u.cast.auditor, loser.store)
	atKeeper, err2 := browse(ctx, u.cast.auditor, keeper.store)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	a := &audit{run: u.run, where: "the second cluster", before: time.Now()}
	a.compare(keeper, slices.DeleteFunc(slices.Clone(atKeeper), func(m stored) bool { return keyOf(m.body) == loser.store }))
	for _, body := range bodies(atKeeper, from(loser.store)) {
		loser.saw(0, []byte(body))
	}
	confirmed := loser.confirmed(time.Now())
	return judgeTailLink(atLoser, atKeeper, confirmed[slices.IndexFunc(confirmed, func(w write) bool { return w.id != 0 })].id)
}

// judgeTailLink compares the two stores. first is an id of tail-main from before its loss.
//
// As a destination, tail-main loses nothing, because the source retains its messages. As a source, it has sent the messages
// that it has kept, some that it has lost, and then those of its new epoch. A lost message may be among the last ones
// again, with a new id. No other message is there twice.
func judgeTailLink(atLoser, atKeeper []stored, first message.ID) error {
	if text := difference(bodies(atLoser, from("tail-second")), bodies(atKeeper, from("tail-second"))); text != "" {
		return fmt.Errorf("of tail-second, tail-main has %s", text)
	}
	fork := slices.IndexFunc(atLoser, func(m stored) bool { return m.id.Epoch() > first.Epoch() })
	if fork < 0 {
		fork = len(atLoser)
	}
	kept, later := bodies(atLoser[:fork], from("tail-main")), bodies(atLoser[fork:], from("tail-main"))
	got := bodies(atKeeper, from("tail-main"))
	earlier := got[:max(0, len(got)-len(later))]
	lost := earlier[min(len(kept), len(earlier)):]
	if text := difference(got, slices.Concat(firsts(slices.Concat(kept, lost)), later)); text != "" {
		return fmt.Errorf("of tail-main, tail-second has %s", text)
	}
	return nil
}
