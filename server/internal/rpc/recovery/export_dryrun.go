package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// dryRunRequest asks the leader of a store which of some messages a recovery would send.
type dryRunRequest struct {
	Store string              `json:"store"`
	Lost  []store.LostMessage `json:"lost"`

	Meta    map[message.ID]messageMeta `json:"facts,omitempty"` // of the messages
	Options storeOptions               `json:"choices"`
}

// messageMeta stands in for a message in a dry run, which sends no bodies.
type messageMeta struct {
	Stamp     int64 `json:"Stamp"`
	Age       int64 `json:"Age"`
	TTL       int64 `json:"TTL"`
	DeliverAt int64 `json:"DeliverAt,omitempty"`
	Letter    struct {
		From string `json:"DiedIn"` // see deadLetteredFrom
	} `json:"Onward,omitzero"`
}

// dryRunResponse has the messages that the store still needs, in their order.
type dryRunResponse struct {
	Lost   []store.LostMessage `json:"lost"`
	Unsure int                 `json:"unsure"` // see store.Store.Unsure

	Filtered bool                         `json:"judged"` // always true; release 0.6 reads it
	Born     map[message.ID]int64         `json:"born"`
	LeftOut  map[string]map[string]uint64 `json:"left_out"` // messages, by why and target
	Deletes  bool                         `json:"deletes"`  // expired values would delete their keys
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
	leads, err := r.onLeaderService(ctx, v, q.Store, func(svc *service.Core, st store.Store) {
		f := dryRun{targetFilter: newTargetFilter(svc, st, v), storeOptions: q.Options, response: &a}
		for _, l := range q.Lost {
			if st.Unsure(l) {
				a.Unsure++
			}
			l, needed := st.Due(l)
			if needed && f.keeps(&l, q.Meta[l.ID]) {
				a.Lost = append(a.Lost, l)
			}
		}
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

// dryRun counts what a recovery would leave out.
type dryRun struct {
	*targetFilter
	storeOptions
	response *dryRunResponse
}

// keeps removes the excluded targets from a message. It reports whether another target gets the message, now or later.
func (f *dryRun) keeps(l *store.LostMessage, meta messageMeta) bool {
	c := candidate{LostMessage: *l, ttl: meta.TTL, deliverAt: meta.DeliverAt, successors: f.Successors, deadLetteredFrom: meta.Letter.From}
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
	v := f.decide(c, func(candidate, []targetDecision) {}) // only a recovery meets refusals
	for _, p := range v.targets {
		if p.why == whyMissing || p.why == whyExpired {
			f.response.leaveOut(p.why, targetLabel(p.name, f.virtual))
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
