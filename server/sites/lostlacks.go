package sites

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perdure/perdure/internal/queuename"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/peers"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/submit"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// lacksQuestion asks the leader of a store which messages it lacks. Release 0.4.0 knows only the first two members.
type lacksQuestion struct {
	Store string              `json:"store"`
	Lost  []store.LostMessage `json:"lost"`

	Facts   map[message.ID]lostFacts `json:"facts,omitempty"` // of the messages
	Choices choices                  `json:"choices"`
	Taken   takenRoom                `json:"taken"` // of the last answer
}

// lostFacts is what the old site knows of a message's age and size.
type lostFacts struct {
	Stamp, Age, TTL int64
	Bytes           uint64
}

// choices is what a request says about one store.
type choices struct {
	Expired    bool
	Without    map[string]string // why, by the name of a durable, a queue or a destination
	Successors map[string]string
}

// takenRoom is the room that the earlier messages of a plan would take.
type takenRoom struct {
	Used map[string]amount
	Full map[string]bool
}

// lacksAnswer has the messages that the store lacks, in their order, and those of their durables that it does not have.
type lacksAnswer struct {
	Lost    []store.LostMessage `json:"lost"`
	Missing []string            `json:"missing"`
	Unsure  int                 `json:"unsure"` // see store.Store.Unsure

	Judged  bool                         `json:"judged"` // false from release 0.4.0, which sets none of the following
	Born    map[message.ID]int64         `json:"born"`
	LeftOut map[string]map[string]uint64 `json:"left_out"` // messages, by why and target
	Taken   takenRoom                    `json:"taken"`
	Crowds  bool                         `json:"crowds"`  // retention would give up messages
	Letters []string                     `json:"letters"` // the targets in which expired messages would become dead letters
}

func (a *lacksAnswer) leaveOut(why, target string) {
	if a.LeftOut[why] == nil {
		a.LeftOut[why] = map[string]uint64{}
	}
	a.LeftOut[why][target]++
}

func (s *Sites) onSiteLacks(ctx context.Context, q lacksQuestion) (lacksAnswer, error) {
	v, missing := s.Realm.View(), map[string]bool{}
	a := lacksAnswer{Judged: true, Born: map[message.ID]int64{}, LeftOut: map[string]map[string]uint64{}}
	s.logTime(ctx, v, q.Store)
	virtual, _ := virtualStore(v, q.Store)
	leads, err := s.inTurn(ctx, v, q.Store, func(svc *service.Service, st store.Store) {
		f := forecast{triage: newTriage(svc, st, virtual), choices: q.Choices, answer: &a}
		_, f.defined = v.StoreNamed(q.Store)
		maps.Copy(f.used, q.Taken.Used)
		maps.Copy(f.full, q.Taken.Full)
		for _, l := range q.Lost {
			if st.Unsure(l) {
				a.Unsure++
			}
			var lacks bool
			l.Durables, lacks = st.Lacks(l)
			if lacks && f.keeps(&l, q.Facts[l.ID]) {
				a.Lost = append(a.Lost, l)
				for _, name := range st.Missing(l.Durables) {
					missing[inWords(name, false)] = true
				}
			}
		}
		a.Taken = takenRoom{f.used, f.full}
	})
	if err == nil && !leads {
		err = fmt.Errorf("server %s does not lead it any more", s.Process.Name)
	}
	a.Missing = slices.Sorted(maps.Keys(missing))
	return a, err
}

// logTime lets the time of a store catch up, if this server leads it.
func (s *Sites) logTime(ctx context.Context, v *catalog.View, name string) {
	if v == nil || uint32(v.Level) < uint32(store.LevelRecover) {
		return
	}
	c, _ := v.StoreNamed(name)
	if c == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	if h := s.Services.LeaderHere(c.ID); h != nil {
		_, _ = submit.One[store.Result](ctx, h.Group, tick()) // a plan also works while nothing commits, and the recovery judges again
	}
}

// forecast counts what a recovery would leave out.
type forecast struct {
	*triage
	choices
	defined *catalog.StoreView
	answer  *lacksAnswer
}

// keeps takes the targets that were given up out of a message. It reports whether another one gets it, now or later.
func (f *forecast) keeps(l *store.LostMessage, facts lostFacts) bool {
	c := candidate{LostMessage: *l, ttl: facts.TTL, bytes: facts.Bytes, successors: f.Successors}
	c.Rest = f.st.OnlyOwes(*l)
	if len(l.Durables) > 0 {
		l.Durables = slices.DeleteFunc(l.Durables, func(name string) bool { return f.givesUp(c, name) })
		c.Durables = l.Durables
		if len(l.Durables) == 0 {
			return false
		}
	}
	if l.Deleted {
		return true
	}
	if facts.Stamp != 0 {
		c.born = cmp.Or(f.time.Born(l.ID, facts.Stamp, facts.Age), -1)
	}
	if f.Expired && f.expiresSomewhere(c) {
		c.born = 0
	}
	sum := f.used[wholeStore].plus(amount{1, c.bytes})
	retention, retains := f.svc.Durable(store.RetainedBy(f.st.ID()))
	passes := f.passesStore(sum)
	if passes && !retains {
		f.full[wholeStore] = true
	}
	v := f.judge(c)
	if v.stores {
		f.used[wholeStore] = sum
		f.answer.Crowds = f.answer.Crowds || retains && (passes || !retention.Room().Fits(sum.Messages, sum.Bytes))
	}
	var counted []string
	for _, p := range v.targets {
		if p.letter && p.why != whyExpired {
			f.answer.Letters = withNames(f.answer.Letters, inWords(p.present, f.virtual))
		}
		if p.why != "" && p.why != whyApart && !slices.Contains(counted, f.obstacle(p)) {
			counted = append(counted, f.obstacle(p))
			f.answer.leaveOut(p.why, f.obstacle(p))
		}
	}
	f.answer.Born[l.ID] = c.born
	return v.stores || v.has(whyFull) || v.has(whyMissing)
}

// expiresSomewhere reports whether a target would not get a message because of its age.
func (f *forecast) expiresSomewhere(c candidate) bool {
	expires := func(name string) bool {
		d, exists := f.find(c, name)
		return exists && f.expired(c, d) && !d.Letters(store.Expired)
	}
	return slices.ContainsFunc(c.Durables, expires) || len(c.Durables) == 0 && expires(statefile.RetainedName)
}

func (f *forecast) passesStore(more amount) bool {
	messages, bytes := f.st.Size()
	passes := func(n uint64, limit int64) bool { return limit > 0 && n > uint64(limit) }
	return passes(messages+more.Messages, f.defined.MessageLimit) || passes(bytes+more.Bytes, f.defined.ByteLimit)
}

// givesUp reports whether a target is to get nothing, and counts that. No program can declare a queue again whose name a server has chosen.
func (f *forecast) givesUp(c candidate, name string) bool {
	why := f.Without[strings.TrimPrefix(name, statefile.OutletPrefix)]
	if queue, _ := queuename.Split(name); f.virtual && why == "" && queue != "" {
		why = f.Without[queue]
		if d, exists := f.find(c, name); exists {
			why = cmp.Or(why, f.Without[d.Name()])
		} else if strings.HasPrefix(queue, "amq.") {
			why = whyTemporary
		}
	}
	if why != "" {
		f.answer.leaveOut(why, inWords(name, f.virtual))
	}
	return why != ""
}
