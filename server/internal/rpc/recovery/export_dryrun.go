package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// dryRunRequest asks the leader of a store what a recovery would do with some messages.
type dryRunRequest struct {
	Store string              `json:"store"`
	Lost  []store.LostMessage `json:"lost"`

	Meta     map[message.ID]messageMeta `json:"facts,omitempty"` // of the messages
	Options  storeOptions               `json:"choices"`
	Reserved reservations               `json:"taken"` // from the last response
	Links    linkCapacity               `json:"links"`
}

// messageMeta stands in for a message in a dry run, which sends no bodies. It has the age, the size and the downstream limits.
type messageMeta struct {
	Stamp      int64          `json:"Stamp"`
	Age        int64          `json:"Age"`
	TTL        int64          `json:"TTL"`
	DeliverAt  int64          `json:"DeliverAt,omitempty"`
	Bytes      uint64         `json:"Bytes"`
	Downstream downstreamMeta `json:"Onward,omitzero"`
}

// reservations is the capacity that the earlier messages of a dry run would take.
type reservations struct {
	Used map[string]amount `json:"Used"`
	Full map[string]bool   `json:"Full"`
}

// dryRunResponse has the messages that the store still needs, in their order.
type dryRunResponse struct {
	Lost   []store.LostMessage `json:"lost"`
	Unsure int                 `json:"unsure"` // see store.Store.Unsure

	Filtered              bool                         `json:"judged"` // always true; release 0.6 reads it
	Born                  map[message.ID]int64         `json:"born"`
	LeftOut               map[string]map[string]uint64 `json:"left_out"` // messages, by why and target
	Reserved              reservations                 `json:"taken"`
	Refusal               string                       `json:"refusal"`  // why the store takes no messages, for lack of disk space or memory
	Deletes               bool                         `json:"deletes"`  // expired values would delete their keys
	EvictsRetained        bool                         `json:"gives_up"` // see store.Machine.RoomOf
	FullDeadLetterTargets []string                     `json:"crowded"`  // see targetFilter.fullDeadLetterTargets
	Advice                []string                     `json:"advice"`
}

func (a *dryRunResponse) leaveOut(why, target string) {
	if a.LeftOut[why] == nil {
		a.LeftOut[why] = map[string]uint64{}
	}
	a.LeftOut[why][target]++
}

func (r *Recoverer) onDryRun(ctx context.Context, q dryRunRequest) (dryRunResponse, error) {
	v := r.Realm.View()
	a := dryRunResponse{Filtered: true, Born: map[message.ID]int64{}, LeftOut: map[string]map[string]uint64{}}
	r.advanceTime(ctx, v, q.Store)
	a.Refusal = r.shortage(v, q.Store)
	leads, err := r.onLeaderService(ctx, v, q.Store, func(svc *service.Service, st store.Store) {
		f := dryRun{targetFilter: newTargetFilter(svc, st, v, &q.Links), storeOptions: q.Options, response: &a}
		maps.Copy(f.reserved, q.Reserved.Used)
		maps.Copy(f.full, q.Reserved.Full)
		if a.Refusal != "" {
			f.full[storeLabel] = true
		}
		for _, l := range q.Lost {
			if st.Unsure(l) {
				a.Unsure++
			}
			l, needed := st.Due(l)
			if needed && f.keeps(&l, q.Meta[l.ID]) {
				a.Lost = append(a.Lost, l)
			}
		}
		a.Reserved, a.FullDeadLetterTargets, a.Advice = reservations{f.reserved, f.full}, f.fullDeadLetterTargets, f.advice
		_, a.EvictsRetained = svc.RoomOf(st)
	})
	if err == nil && !leads {
		err = fmt.Errorf("server %s does not lead it any more", r.Process.Name)
	}
	return a, err
}

// advanceTime lets the time of a store catch up, if this server leads it.
func (r *Recoverer) advanceTime(ctx context.Context, v *catalog.View, name string) {
	if v == nil {
		return
	}
	c, _ := v.StoreNamed(name)
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	if h := r.Services.LeaderHere(c.ID); h != nil {
		_, _ = submit.One[store.Result](ctx, h.Group, noopCommand()) // a dry run also works while nothing commits, and the recovery decides again
	}
}

// shortage returns why a store that this server leads takes no messages for lack of disk space or memory, or "".
func (r *Recoverer) shortage(v *catalog.View, name string) string {
	if v == nil {
		return ""
	}
	c, st := v.StoreNamed(name)
	if c == nil {
		return ""
	}
	h := r.Services.LeaderHere(c.ID)
	if h == nil {
		return ""
	}
	t := r.Finder.TargetOf(c, h)
	t.Store = st
	if f := t.Shortage(route.Publish); f != nil {
		return f.Text
	}
	return ""
}

// dryRun counts what a recovery would leave out.
type dryRun struct {
	*targetFilter
	storeOptions
	response *dryRunResponse
}

// keeps removes the excluded targets from a message. It reports whether another target gets the message, now or later.
func (f *dryRun) keeps(l *store.LostMessage, meta messageMeta) bool {
	c := candidate{LostMessage: *l, ttl: meta.TTL, deliverAt: meta.DeliverAt, bytes: meta.Bytes, successors: f.Successors, downstream: meta.Downstream}
	c.deadLetterRoutes = f.deadLetterRoutesOf(l.Durables, c.downstream.DeadLetteredFrom)
	if !f.dropExcluded(&c) {
		return false
	}
	*l = c.LostMessage
	if l.Deleted {
		return true
	}
	if meta.Stamp != 0 {
		c.born = cmp.Or(f.time.Born(l.ID, meta.Stamp, meta.Age), -1)
	}
	if f.Expired && f.expiresSomewhere(c) {
		c.born = 0
	}
	whole := qualifiedLabel(storeLabel, f.st.Name())
	sum := f.reserved[whole].plus(amount{1, c.bytes})
	if capacity, _ := f.svc.RoomOf(f.st); !capacity.Fits(sum.Messages, sum.Bytes) {
		f.full[storeLabel] = true
	}
	v := f.decide(c)
	if v.stores {
		f.reserved[whole] = sum
	}
	var counted []string
	for _, p := range v.targets {
		if p.why != "" && p.why != whyOwnCopy && p.why != whyServed && !slices.Contains(counted, f.blockerLabel(p)) {
			counted = append(counted, f.blockerLabel(p))
			f.response.leaveOut(p.why, f.blockerLabel(p))
		}
	}
	f.response.Born[l.ID] = c.born
	deletes := slices.ContainsFunc(v.targets, func(p targetDecision) bool { return p.deletes })
	f.response.Deletes = f.response.Deletes || deletes
	return v.stores || v.waits() || deletes
}

// expiresSomewhere reports whether a target would not get a message because of its age.
func (f *dryRun) expiresSomewhere(c candidate) bool {
	expires := func(name string) bool {
		d, exists := f.findTarget(c, name)
		return exists && f.expired(c, d) && !deadLettersOnExpiry(d)
	}
	return slices.ContainsFunc(c.Durables, expires) || len(c.Durables) == 0 && expires(statefile.RetainedName)
}

// dropExcluded removes the excluded targets from a message, and counts them. It reports whether a target remains.
func (f *dryRun) dropExcluded(c *candidate) bool {
	_, retains := f.findTarget(*c, statefile.RetainedName)
	retains = !c.Deleted && !c.Unretained && (retains && !f.isDeadLetterStore || len(c.Durables) == 0)
	c.Durables = slices.DeleteFunc(c.Durables, func(name string) bool {
		why := f.whyExcluded(*c, name)
		if why != "" {
			f.response.leaveOut(why, targetLabel(name, f.virtual))
		}
		c.Rest = c.Rest || why == whyGivenUp // the operator may still want it later
		return why != ""
	})
	_, taken := f.svc.DurableByName(f.st.ID(), retentionLabel)
	if retains && f.Without[retentionLabel] != "" && !taken {
		f.response.leaveOut(whyGivenUp, retentionLabel)
		c.Rest, c.Unretained, retains = true, true, false
	}
	return retains || len(c.Durables) > 0
}

// whyExcluded returns why a target is to get nothing, or "". The request may exclude it, or it is a server-named queue that has gone.
func (f *dryRun) whyExcluded(c candidate, name string) string {
	why := f.Without[strings.TrimPrefix(name, statefile.OutletPrefix)]
	if queue := f.queueOfDeadLetter(c, name); queue != "" {
		return cmp.Or(why, f.Without[queue])
	}
	if queue := queueOf(name); f.virtual && why == "" && queue != "" {
		why = f.Without[queue]
		if d, exists := f.findTarget(c, name); exists {
			why = cmp.Or(why, f.Without[d.Name()])
		} else if isServerNamed(name) {
			why = whyTemporary
		}
	}
	return why
}
