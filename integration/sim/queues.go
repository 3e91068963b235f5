package sim

import (
	"math"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The workload Queues is Kinds with the rules of work queues: priorities, times to live and limits that make dead letters or
// spare held messages, and limits that refuse. The operator changes these rules and the matchers while the clients work. Its workers are slow, so
// that there is a backlog. queues_ledger.go has the model, and queues_handout.go judges what leaders hand out and remove.

// jobDurables are the durables whose messages workers settle.
var jobDurables = []uint64{auditDurable, orderedDurable, workDurable, ownDurable}

// leastLimit is the lowest message_limit of a durable. Each transaction fits into an empty one.
const leastLimit = 10

// defineQueues adds the rules of work queues to the definition.
func (k *kinds) defineQueues() {
	w := k.w
	k.handOuts = map[handOut]int{}
	if w.chance(0.8) {
		w.setup.credit, w.setup.think = w.rng.Uint64N(3), 10*ms+w.draw(60*ms)
	}
	for _, r := range k.rules.Stores[0].Durables {
		r.KeyOrder = r.KeyOrder && w.chance(0.4)
		r.DeadLetter = letterStore
		k.drawRules(r)
	}
	if k.rules.Stores[0].Templates = []*statepb.Rules{k.drawTemplate()}; w.chance(0.5) {
		k.own = &statepb.Rules{MaxDeliveries: w.rng.Uint32N(4)}
	}
}

// openQueues adds the workers of the dynamic durable, and puts some subscribers into the pool.
func (k *kinds) openQueues() {
	w, c := k.w, &k.credits
	if k.own != nil {
		if k.hire(&worker{durable: ownDurable}); w.takes {
			k.hireTaker(ownDurable)
		}
	}
	if c.sharings = map[*node]*sharing{}; w.chance(0.5) {
		c.pooled = slices.DeleteFunc(slices.Clone(c.workers), func(*worker) bool { return w.chance(0.4) })
	}
}

// drawMatcher chooses a matcher. Most want all jobs.
func (k *kinds) drawMatcher() string {
	if k.w.chance(0.4) {
		return k.w.matcher()
	}
	return ""
}

// rewindable returns a durable that the operator may rewind, purge and pause.
func (k *kinds) rewindable() uint64 {
	if k.own != nil && k.w.chance(0.3) {
		return ownDurable
	}
	return uint64(auditDurable + k.w.rng.IntN(2))
}

// drawRules chooses the rules of a work queue. No job of the durable work disappears, because each must have a result.
func (k *kinds) drawRules(r *statepb.Rules) {
	w := k.w
	r.Priorities, r.Priority, r.MessageTtl, r.MessageLimit = 0, "", 0, 0
	if r.Durable != auditDurable && !r.KeyOrder && w.chance(0.85) {
		r.Priorities, r.Priority = []uint32{2, 3, 5, 32}[w.rng.IntN(4)], []string{"priority", "priority", "g"}[w.rng.IntN(3)]
	}
	if w.chance(0.4) {
		r.MessageTtl = 150*ms + w.draw(second)
	}
	if w.chance(0.5) {
		r.MessageLimit = leastLimit + w.rng.Uint64N(60)
	}
	discard := w.rng.IntN(4)
	r.DiscardRefuse, r.DiscardNewest, r.SpareHeld = discard == 0, discard == 1, w.chance(0.5)
	r.DeadLetterExpired, r.DeadLetterDiscarded = r.Durable == workDurable || w.chance(0.4), r.Durable == workDurable || w.chance(0.4)
}

// prioritize gives a job a priority in one of the forms that publishers use, and perhaps a time to live.
func (k *kinds) prioritize(m *message.Message) {
	w := k.w
	switch form := w.rng.IntN(12); form {
	case 0:
	case 1:
		m.SetString("priority", []string{"high", "1", "4", "17", ""}[w.rng.IntN(5)])
	case 2, 3:
		m.SetInt("priority", w.draw(42)-2)
	default:
		m.SetInt("priority", w.draw(5))
	}
	if m.Key == "" && w.chance(0.4) { // the expiry of a key would take an id
		m.TTL = time.Duration(ms + w.draw(600*ms)).Truncate(time.Millisecond)
	}
}

// levelOf returns the level that rules with priorities give a message.
func levelOf(m *item, r *statepb.Rules) int {
	field, _ := m.Get(r.Priority)
	n, _ := field.AsInt()
	if text, ok := field.AsString(); ok {
		n, _ = strconv.ParseInt(text, 10, 64) // 0 if it is no number
	}
	return int(min(max(n, 0), int64(r.Priorities)-1))
}

// operateQueues is the part of the operator that only the workload Queues has.
func (k *kinds) operateQueues(n *node) {
	w := k.w
	switch {
	case k.forming():
	case k.jammed():
		w.definition.Stores[letterStore-1].MessageLimit = 0
		w.deployNow()
	case w.fault(0.005):
		k.redefine()
	case k.own != nil && (w.fault(0.004) || k.durables[ownDurable].absent && w.fault(0.1)):
		k.changeOwn(n)
	case w.fault(0.005):
		c := &statepb.Purge{Durable: k.rewindable(), First: 1, Last: math.MaxInt64}
		if len(k.jobs) > 0 && w.chance(0.5) {
			c.First, c.Last = uint64(k.jobs[w.rng.IntN(len(k.jobs))]), uint64(k.jobs[len(k.jobs)-1])
		}
		n.call(func(now cluster.Now) {
			if n.svc.PurgeUnheld(c, now, func(store.Result, bool) {}) == nil {
				k.checkSpared(n, c)
			}
		})
	case w.fault(0.02):
		k.requeue(n)
	}
}

// jammed reports whether the store of letters still refuses some, long after the faults have ended. Redrives alone may never end that:
// a durable that is full of failed messages refuses them, and a redriven job expires behind the waiting letters of its key.
func (k *kinds) jammed() bool {
	return k.w.healed && k.lettersRefused > k.healedAt+patience/8 && k.w.definition.Stores[letterStore-1].MessageLimit > 0
}

// redefine changes the rules or the matcher of a listed durable, or the template.
func (k *kinds) redefine() {
	w := k.w
	k.rules = proto.CloneOf(k.rules)
	switch s, at := k.rules.Stores[0], w.rng.IntN(3); w.rng.IntN(5) {
	case 0:
		s.Templates[0] = k.drawTemplate()
	case 1:
		w.definition.Stores[0].Durables[at].Matcher = k.drawMatcher()
	default:
		k.drawRules(s.Durables[at])
	}
	w.fixedRules = k.rules
	w.deployNow()
}

// requeue moves a job to the end of the durable work. That needs no room, unless the job counts for no limit.
func (k *kinds) requeue(n *node) {
	ids := k.durables[workDurable].ids()
	if len(ids) == 0 {
		return
	}
	id, t := ids[k.w.rng.IntN(len(ids))], k.transaction()
	t.post(jobStore, workDurable, k.messages[place{jobStore, id}].Message)
	t.settle(workDurable, id)
	n.propose(t.command(0, 0, 0), func(store.Result, error) {})
}

// fewerLevels plants the bug LowerFirst: the machine merges the two highest levels of each durable.
func (w *world) fewerLevels(commands [][]byte) [][]byte {
	commands = slices.Clone(commands)
	for i, c := range commands {
		if c[0] != kindDefine {
			continue
		}
		p, set := w.defineOf(c)
		for _, r := range set.Stores[0].Durables {
			r.Priorities -= min(r.Priorities, 1)
		}
		commands[i] = store.AppendDefine(nil, p.Deploy, set)
	}
	return commands
}

// defineOf decodes a Define.
func (w *world) defineOf(c []byte) (*statepb.Define, *statepb.RuleSet) {
	p, set := new(statepb.Define), new(statepb.RuleSet)
	w.judge.Check(proto.Unmarshal(c[1:], p))
	w.judge.Check(proto.Unmarshal(p.Rules, set))
	return p, set
}
