package store

import (
	"encoding/binary"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// A shared durable with priorities sorts each message into a rank when it gets the message. Users call a rank a
// priority level; here a level is that of the log. The ranks together have the pending messages that are not condemned.
//
// The leader delivers each rank in order, so each has its own watermark and marks. With one watermark, a single
// urgent message would make the next leader report the whole backlog before it as possibly delivered.

// usualRanks is the number of ranks if the rules name only their field.
const usualRanks = 32

// rankWatermarkLen is the length of a Watermark of one rank.
const rankWatermarkLen = watermarkLen + 1

// ranks has what may have been delivered of each rank. It has a page exactly while the durable has priorities.
type ranks struct {
	singlePage
	list []rank // it never shrinks, because a backlog keeps its ranks when the definition lowers their number
	made int    // how often the backlog was sorted into the lowest rank; not saved
}

type rank struct {
	watermark message.ID
	marks     durable.Marks // they count in addition to those of the durable
}

// AppendPage implements [extension].
func (r *ranks) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	for i := range r.list {
		dst = r.list[i].marks.AppendTo(putInts(dst, uint64(r.list[i].watermark)))
	}
	return dst, r.has(page)
}

// LoadPage implements [extension].
func (r *ranks) LoadPage(page uint64, value []byte) (err error) {
	if err := r.loaded(page); err != nil {
		return err
	}
	for d := (decoder{b: value}); len(d.b) > 0 || len(r.list) == 0; {
		x := rank{watermark: message.ID(d.uint64())}
		if d.b, err = x.marks.Load(d.b); err != nil || d.failed || len(r.list) == durable.MaxSets {
			return errDecode
		}
		r.list = append(r.list, x)
	}
	return nil
}

// ranked reports whether d has priorities.
func (d *durableState) ranked() bool { return d.ext != nil && d.ext.ranks.there }

// rerank makes the ranks of d follow its rules. A backlog that has no ranks gets the lowest one.
func (d *durableState) rerank() {
	want := int(min(d.rules.GetPriorities(), durable.MaxSets))
	if d.options.Kind != durable.KindShared || d.rules.GetKeyOrder() {
		want = 0
	}
	if want == 0 {
		d.unrank()
		return
	}
	r := &d.extend().ranks
	if !r.there {
		r.list, r.made = []rank{{watermark: d.watermark}}, r.made+1
		r.touch()
		d.open().Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
			d.ext.ranked.Add(0, first, n)
			return true
		})
	}
	if more := want - len(r.list); more > 0 {
		r.touch()
		r.list = append(r.list, make([]rank, more)...)
	}
}

func (m *Machine) rerankAll() {
	for _, d := range m.durables {
		d.rerank()
	}
}

// unrank ends the priorities of d. The durable takes the marks of the rank that has the most.
func (d *durableState) unrank() {
	if !d.ranked() {
		return
	}
	var most uint32
	for i := range d.ext.ranks.list {
		most = max(most, d.ext.ranks.list[i].marks.Count(0))
	}
	d.touch()
	for range most {
		d.marks.Add(min(d.watermark, d.store.last()))
	}
	d.prune()
	d.ext.ranked.Clear()
	d.ext.ranks.list = nil
	d.ext.ranks.drop()
}

// rankBatch sorts the messages of b that d has just gained. ids names them; nil stands for all.
func (d *durableState) rankBatch(b message.Batch, first message.ID, ids []message.ID) {
	x, fields, n := d.ext, b.Keys(d.rules.Priority), len(ids)
	if ids == nil {
		n = b.Count()
	}
	highest := min(int(d.rules.Priorities), len(x.ranks.list)) - 1
	var run Range // of one rank
	var at int
	var seen, behind [durable.MaxSets]bool // behind: the rank was not nearly caught up before the batch
	flush := func() {
		if !seen[at] {
			seen[at], behind[at] = true, x.ranked.Of(at).Len() > caughtUp
		}
		if d.handing && !behind[at] {
			d.raiseRank(at, run.Last)
		}
		x.ranked.Add(at, run.First, uint64(run.Last-run.First)+1)
	}
	for i := range n {
		id := first + message.ID(i)
		if ids != nil {
			id = ids[i]
		}
		next := fields.Priority(int(id-first), highest)
		if i > 0 && next == at && id == run.Last+1 {
			run.Last = id
			continue
		}
		if i > 0 {
			flush()
		}
		run, at = Range{id, id}, next
	}
	flush()
}

// raiseRank raises the watermark of a rank, and with it that of the durable.
func (d *durableState) raiseRank(at int, to message.ID) {
	if r := &d.ext.ranks; to > r.list[at].watermark {
		r.touch()
		d.touch()
		r.list[at].watermark, d.watermark = to, max(d.watermark, to)
	}
}

// markRanks gives each rank of d a mark in r: its messages up to an id may have been delivered once more.
func (d *durableState) markRanks(r *ranks, id message.ID) {
	for i := range r.list {
		if p, at := d.ext.ranked.Of(i), min(id, r.list[i].watermark); p.Len() > 0 && at >= p.Floor() {
			r.touch()
			r.list[i].marks.Add(at)
		}
	}
}

// leaveRanks removes ids from the ranks of d, which have at most so many of them.
func (d *durableState) leaveRanks(first, last message.ID, most uint64) {
	x := d.ext
	x.ranked.Remove(first, last, most, func(i int) {
		if marks, p := &x.ranks.list[i].marks, x.ranked.Of(i); !marks.Empty() && (p.Len() == 0 && marks.Clear() || marks.Prune(p.Floor())) {
			x.ranks.touch()
		}
	})
}

// savedExtensions yields the extensions of d as a saved state has them; see saved.
func (d *durableState) savedExtensions(suspended bool) func(yield func(byte, extension)) {
	if !d.ranked() || !d.handing || suspended {
		return d.ext.each
	}
	saved := &ranks{singlePage: singlePage{there: true}}
	for _, r := range d.ext.ranks.list {
		saved.list = append(saved.list, rank{r.watermark, r.marks.Clone()})
	}
	d.markRanks(saved, d.store.last())
	return func(yield func(byte, extension)) {
		d.ext.each(func(kind byte, p extension) {
			if kind == pageRanks {
				p = saved
			}
			yield(kind, p)
		})
	}
}

// checkSets returns an error unless the loaded ranks and condemned messages of d fit its pending ones.
func (d *durableState) checkSets() error {
	x := d.extensions()
	if x.ranked.Len()+x.condemned.Len() == 0 && !x.ranks.there {
		return nil
	}
	var seen durable.Set
	for _, sets := range []*durable.Sets{&x.ranked, &x.condemned} {
		if err := sets.Check(&seen); err != nil {
			return err
		}
	}
	n := seen.Len()
	seen.AddAll(&d.pending)
	switch {
	case seen.Len() != d.pending.Len() || x.ranks.there && n != d.pending.Len():
		return fmt.Errorf("%d messages have a priority or are given up, %v", n, &d.pending)
	case x.ranked.Top() > len(x.ranks.list) || x.condemned.Top() > int(Discarded)+1 || d.keyed() || x.ranks.there && d.options.Kind != durable.KindShared:
		return fmt.Errorf("a %v durable with %d priorities has messages of %d", d.options.Kind, len(x.ranks.list), x.ranked.Top())
	}
	return nil
}

// AppendRankWatermark appends a Watermark for one rank, which needs [LevelQueues].
func AppendRankWatermark(dst []byte, durable uint64, rank int, id message.ID) []byte {
	le := binary.LittleEndian
	return append(le.AppendUint64(le.AppendUint64(append(dst, kindRankWatermark), durable), uint64(id)), byte(rank))
}

// applyRankWatermark applies it. A new definition may have ended the priorities since the leader proposed it.
func (m *Machine) applyRankWatermark(c []byte) Result {
	d, id, refused := m.subjectOf(c, len(c) == rankWatermarkLen)
	if d == nil {
		return refused
	}
	if at := int(c[rankWatermarkLen-1]); d.ranked() && at < len(d.ext.ranks.list) {
		d.touch()
		d.handing = true
		d.raiseRank(at, message.ID(id))
	}
	return Result{Durable: d.id}
}

// levelOf returns the level that rules need, if that is [LevelQueues] or above. Otherwise it returns 0.
func levelOf(r *statepb.Rules) Level {
	switch {
	case r.GetPriorities() > usualRanks:
		return LevelManyRanks
	case r.GetPriorities() > 0, r.GetDiscardRefuse(), r.GetDeadLetterExpired(), r.GetDeadLetterDiscarded(), r.GetSpareHeld(), len(r.GetDeadLetterStores()) > 0:
		return LevelQueues
	}
	return 0
}

// LevelOfRules returns the level that the rules of a definition need, if that is [LevelQueues] or above. Otherwise it returns 0.
func LevelOfRules(set *statepb.RuleSet) (level Level) {
	for _, s := range set.GetStores() {
		refuses := func(l *statepb.Link) bool { return l.Limits.GetDiscardRefuse() }
		if s.DeadLetter != 0 || s.All.GetDiscardRefuse() || slices.ContainsFunc(s.Links, refuses) {
			level = max(level, LevelSafe)
		}
		if s.IndependentMaps {
			level = max(level, LevelIndependentMaps)
		}
		for _, r := range slices.Concat(s.Durables, s.Templates) {
			level = max(level, levelOf(r))
		}
	}
	return level
}

// Ranks returns how many ranks the durable has, or 0 if it has no priorities.
func (v Durable) Ranks() int { return len(v.d.extensions().ranks.list) }

// Reranked changes when the durable gets priorities, also if it has lost them in the same entry. Pending messages
// have then changed their ranks. Replicas may differ in it.
func (v Durable) Reranked() int { return v.d.extensions().ranks.made }

// Priorities returns the number of messages of each rank, the lowest first. The list has as many entries as the rules
// say, or more while a backlog has higher ranks.
func (v Durable) Priorities() (counts []uint64) {
	if v.d.ranked() {
		for i := range min(v.Ranks(), max(v.d.ext.ranked.Top(), int(v.d.rules.GetPriorities()))) {
			counts = append(counts, v.d.ext.ranked.Of(i).Len())
		}
	}
	return counts
}

// Rank is a view of one rank of a durable. It is empty after the durable has lost its priorities.
type Rank struct {
	d  *durableState
	at int
}

// Rank returns a rank of the durable.
func (v Durable) Rank(at int) Rank { return Rank{v.d, at} }

// Len returns how many messages the rank has.
func (r Rank) Len() uint64 { return r.d.extensions().ranked.Of(r.at).Len() }

// NextRun is that of [durable.Pending] for the messages of the rank.
func (r Rank) NextRun(from message.ID) (first message.ID, n uint64, ok bool) {
	return r.d.extensions().ranked.Of(r.at).NextRun(from)
}

// NextDue is [Durable.NextDue] for the messages of the rank.
func (r Rank) NextDue(from, until message.ID) (first message.ID, n uint64, ok bool) {
	return r.d.nextDue(r.d.extensions().ranked.Of(r.at), from, until)
}

// Limit is [Durable.Limit] for the rank. It is 0 during a replay, which may still find messages of any rank.
func (r Rank) Limit() message.ID {
	if list := r.d.extensions().ranks.list; r.d.handing && r.at < len(list) && !r.d.replaying() {
		return list[r.at].watermark
	}
	return 0
}

// Delivered is [Durable.Delivered] for the messages of the rank.
func (r Rank) Delivered() message.ID {
	if list := r.d.extensions().ranks.list; r.at < len(list) {
		return min(list[r.at].watermark, r.d.store.last())
	}
	return 0
}

// rankMarks returns how many marks of its rank count for a message.
func (d *durableState) rankMarks(id message.ID) uint32 {
	if d.ranksMarked() {
		if at, ok := d.ext.ranked.Find(id); ok {
			return d.ext.ranks.list[at].marks.Count(id)
		}
	}
	return 0
}

// ranksMarked reports whether a rank of d has a mark.
func (d *durableState) ranksMarked() bool {
	if d.ext != nil {
		for i := range d.ext.ranks.list {
			if !d.ext.ranks.list[i].marks.Empty() {
				return true
			}
		}
	}
	return false
}
