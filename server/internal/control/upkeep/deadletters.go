package upkeep

import (
	"cmp"
	"context"
	"fmt"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// A durable gives up a message that a subscriber rejects, or whose deliveries fail too often. Its rules may
// add expired and discarded messages. The leader then reads the message from its log, and proposes a transaction: it adds the message to
// the dead-letter store, and removes it from the durable. So the letter has an entry of its own in
// the log, and the entry with the acknowledged messages around the failed one can be freed.

const (
	// lettersAtOnce bounds the letters of a transaction. Their batch is as small as others.
	lettersAtOnce = 256
	// retryPause is how long to wait if the group does not answer.
	retryPause = time.Second
)

// moveNextFailed moves or deletes some failed messages. It is a step of whenAsked.
func (up *Upkeep) moveNextFailed(ctx context.Context, h *hosted.Member) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, submit.Timeout)
	defer cancel()
	var f service.Failures
	var wait int64
	var found bool
	if err := h.Group.Do(ctx, func(now cluster.Now) { f, wait, found = h.Core.NextFailures(lettersAtOnce, now) }); err != nil {
		return retryPause
	}
	if !found {
		return time.Duration(wait)
	}
	report := func(do func(now cluster.Now)) time.Duration {
		if err := h.Group.Do(ctx, do); err != nil {
			return retryPause
		}
		return stepAgain
	}
	for {
		t, batch, n, err := stored.Letters(h.Group.Log(), &f)
		if err != nil {
			err = h.NameLost(err, 0)
			up.Process.Logger.Error("a failed message cannot be moved to the dead-letter store", "cluster", h.Cluster, "durable", f.Name, "message", f.Messages[0].ID.String(), "err", err)
			up.noteLetters(h, &f, err)
			return report(func(cluster.Now) { h.Core.Skip(f.Durable, f.Messages[0].ID, err.Error()) })
		}
		var r store.Result
		if err = up.takesLetters(ctx, h, &f); err == nil {
			r, err = submit.One[store.Result](ctx, h.Group, store.AppendTransact(nil, 0, 0, 0, t, batch...))
		}
		if err == nil && r.Code == store.StoreFull && n > 1 {
			f.Messages = f.Messages[:n/2] // there may be room for some
			continue
		}
		if err == nil && r.Code != store.OK {
			err = fault.OfResult(r)
		}
		if err == nil {
			up.Process.Logger.Debug("failed messages removed", "cluster", h.Cluster, "durable", f.Name, "messages", n, "to", f.To)
			up.noteLetters(h, &f, nil)
			return report(func(cluster.Now) { h.Core.Buried(f.Durable) })
		}
		return report(func(now cluster.Now) {
			if _, why := h.Core.Failed(f.Durable); why == "" {
				up.Process.Logger.Warn("failed messages stay in their durable for now", "cluster", h.Cluster, "durable", f.Name, "err", err)
				up.noteLetters(h, &f, err)
			}
			h.Core.Postpone(f.Durable, fault.Of(err).Text, now)
		})
	}
}

// takesLetters returns an error if the own rules of a durable have lost their dead-letter store. It also does so if that
// store has moved here, and its data may not have arrived.
func (up *Upkeep) takesLetters(ctx context.Context, h *hosted.Member, failed *service.Failures) error {
	to := failed.To
	switch to {
	case 0:
		return nil
	case store.NoLetterStore:
		why := "its own rules need a dead-letter store, and its template has none"
		if failed.Named != "" {
			why = "its own rules name the dead-letter store " + failed.Named + ", and its template does not offer that store"
		}
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "%s; restore that in the realm definition, or give other rules with perdure durable change", why)
	}
	c := cmp.Or(up.Realm.View().ClusterByID(h.Cluster), h.Known)
	into, f := up.Finder.TargetOf(c, h).Neighbour(ctx, to)
	if f == nil {
		f = into.Admit(route.DeadLetter)
	}
	if f != nil {
		return f
	}
	return nil
}

// noteLetters makes an event of failed messages. err says why they stay in their durable.
func (up *Upkeep) noteLetters(h *hosted.Member, f *service.Failures, err error) {
	why := f.Messages[0].Why
	if err == nil && f.To == 0 && why != store.Failed {
		return // as without spare_held
	}
	if err == nil && f.To != 0 && up.hasQueues(f.StoreName) {
		return // programs for AMQP delay and retry with dead letters
	}
	name, fate := "", "moved to the dead-letter store"
	if c := up.Realm.View().ClusterByID(h.Cluster); c != nil {
		name = c.Name
	}
	if err != nil {
		fate = "stay there: " + fault.Of(err).Text
	} else if f.To == 0 {
		fate = "are deleted, because it has no dead-letter store"
	}
	up.Process.Events.AddRarely(eventlog.DeadLetters, fmt.Sprint(h.Cluster, f.Durable, why, err == nil), name, "%v messages of durable %s of store %s %s", why, f.Name, f.StoreName, fate)
}

// hasQueues reports whether a store has the messages of a virtual host.
func (up *Upkeep) hasQueues(store string) bool {
	if v := up.Realm.View(); v != nil && v.Realm != nil {
		for _, host := range v.Realm.VirtualHosts {
			if messages, _, _ := host.Stores(); messages == store {
				return true
			}
		}
	}
	return false
}
