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
	"github.com/perdure/perdure/server/service"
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
	Links   linkRooms                `json:"links"`
}

// lostFacts is what the old site knows of a message's age, size and further way.
type lostFacts struct {
	Stamp  int64       `json:"Stamp"`
	Age    int64       `json:"Age"`
	TTL    int64       `json:"TTL"`
	Bytes  uint64      `json:"Bytes"`
	Onward onwardFacts `json:"Onward,omitzero"`
}

// takenRoom is the room that the earlier messages of a plan would take.
type takenRoom struct {
	Used map[string]amount `json:"Used"`
	Full map[string]bool   `json:"Full"`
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
	Refusal string                       `json:"refusal"`  // why the store takes no messages, for lack of disk space or memory
	Deletes bool                         `json:"deletes"`  // expired values would delete their keys
	GivesUp bool                         `json:"gives_up"` // see store.Machine.RoomOf
	Crowded []string                     `json:"crowded"`  // see triage.crowded
	Advice  []string                     `json:"advice"`
}

func (a *lacksAnswer) leaveOut(why, target string) {
	if a.LeftOut[why] == nil {
		a.LeftOut[why] = map[string]uint64{}
	}
	a.LeftOut[why][target]++
}

func (s *Recoverer) onSiteLacks(ctx context.Context, q lacksQuestion) (lacksAnswer, error) {
	v, missing := s.Realm.View(), map[string]bool{}
	a := lacksAnswer{Judged: true, Born: map[message.ID]int64{}, LeftOut: map[string]map[string]uint64{}}
	s.logTime(ctx, v, q.Store)
	a.Refusal = s.shortage(v, q.Store)
	leads, err := s.inTurn(ctx, v, q.Store, func(svc *service.Service, st store.Store) {
		f := forecast{triage: newTriage(svc, st, v, &q.Links), choices: q.Choices, answer: &a}
		maps.Copy(f.used, q.Taken.Used)
		maps.Copy(f.full, q.Taken.Full)
		if a.Refusal != "" {
			f.full[wholeStore] = true
		}
		for _, l := range q.Lost {
			if st.Unsure(l) {
				a.Unsure++
			}
			l, lacks := st.Due(l)
			if lacks && f.keeps(&l, q.Facts[l.ID]) {
				a.Lost = append(a.Lost, l)
				for _, name := range st.Missing(l.Durables) {
					missing[inWords(name, false)] = true
				}
			}
		}
		a.Taken, a.Crowded, a.Advice = takenRoom{f.used, f.full}, f.crowded, f.advice
		_, a.GivesUp = svc.RoomOf(st)
	})
	if err == nil && !leads {
		err = fmt.Errorf("server %s does not lead it any more", s.Process.Name)
	}
	a.Missing = slices.Sorted(maps.Keys(missing))
	return a, err
}

// logTime lets the time of a store catch up, if this server leads it.
func (s *Recoverer) logTime(ctx context.Context, v *catalog.View, name string) {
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

// shortage returns why a store that this server leads takes no messages for lack of disk space or memory, or "".
func (s *Recoverer) shortage(v *catalog.View, name string) string {
	if v == nil {
		return ""
	}
	c, st := v.StoreNamed(name)
	if c == nil {
		return ""
	}
	h := s.Services.LeaderHere(c.ID)
	if h == nil {
		return ""
	}
	t := s.Finder.TargetOf(c, h)
	t.Store = st
	if f := cmp.Or(t.Full(), t.ShortOfMemory()); f != nil {
		return f.Text
	}
	return ""
}

// forecast counts what a recovery would leave out.
type forecast struct {
	*triage
	choices
	answer *lacksAnswer
}

// keeps takes the targets that were given up out of a message. It reports whether another one gets it, now or later.
func (f *forecast) keeps(l *store.LostMessage, facts lostFacts) bool {
	c := candidate{LostMessage: *l, ttl: facts.TTL, bytes: facts.Bytes, successors: f.Successors, onward: facts.Onward}
	c.letters = f.lettersOf(l.Durables, c.onward.DiedIn)
	if !f.narrow(&c) {
		return false
	}
	*l = c.LostMessage
	if l.Deleted {
		return true
	}
	if facts.Stamp != 0 {
		c.born = cmp.Or(f.time.Born(l.ID, facts.Stamp, facts.Age), -1)
	}
	if f.Expired && f.expiresSomewhere(c) {
		c.born = 0
	}
	whole := ofStore(wholeStore, f.st.Name())
	sum := f.used[whole].plus(amount{1, c.bytes})
	if room, _ := f.svc.RoomOf(f.st); !room.Fits(sum.Messages, sum.Bytes) {
		f.full[wholeStore] = true
	}
	v := f.judge(c)
	if v.stores {
		f.used[whole] = sum
	}
	var counted []string
	for _, p := range v.targets {
		if p.why != "" && p.why != whyApart && p.why != whyServed && !slices.Contains(counted, f.obstacle(p)) {
			counted = append(counted, f.obstacle(p))
			f.answer.leaveOut(p.why, f.obstacle(p))
		}
	}
	f.answer.Born[l.ID] = c.born
	deletes := slices.ContainsFunc(v.targets, func(p pairing) bool { return p.deletes })
	f.answer.Deletes = f.answer.Deletes || deletes
	return v.stores || v.waits() || deletes
}

// expiresSomewhere reports whether a target would not get a message because of its age.
func (f *forecast) expiresSomewhere(c candidate) bool {
	expires := func(name string) bool {
		d, exists := f.find(c, name)
		return exists && f.expired(c, d) && !lettersExpired(d)
	}
	return slices.ContainsFunc(c.Durables, expires) || len(c.Durables) == 0 && expires(statefile.RetainedName)
}

// narrow takes the targets that were given up out of a message, and counts them. It reports whether one is left.
func (f *forecast) narrow(c *candidate) bool {
	_, retains := f.find(*c, statefile.RetainedName)
	retains = !c.Deleted && !c.Unretained && (retains && !f.ofLetters || len(c.Durables) == 0)
	c.Durables = slices.DeleteFunc(c.Durables, func(name string) bool {
		why := f.givesUp(*c, name)
		if why != "" {
			f.answer.leaveOut(why, inWords(name, f.virtual))
		}
		c.Rest = c.Rest || why == whyGivenUp // the operator may still want it later
		return why != ""
	})
	_, taken := f.svc.DurableByName(f.st.ID(), retentionInWords)
	if retains && f.Without[retentionInWords] != "" && !taken && (f.keepsDebts() || len(c.Durables) == 0) {
		f.answer.leaveOut(whyGivenUp, retentionInWords)
		c.Rest, c.Unretained, retains = true, true, false
	}
	return retains || len(c.Durables) > 0
}

// givesUp returns why a target is to get nothing, or "". No program can declare a queue again whose name a server has chosen.
func (f *forecast) givesUp(c candidate, name string) string {
	why := f.Without[strings.TrimPrefix(name, statefile.OutletPrefix)]
	if queue := f.queueOfLetter(c, name); queue != "" {
		return cmp.Or(why, f.Without[queue])
	}
	if queue := queueOf(name); f.virtual && why == "" && queue != "" {
		why = f.Without[queue]
		if d, exists := f.find(c, name); exists {
			why = cmp.Or(why, f.Without[d.Name()])
		} else if isServerNamed(name) {
			why = whyTemporary
		}
	}
	return why
}
