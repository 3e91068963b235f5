package recovery

import (
	"slices"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// recoveredPost has messages that go to the same targets, and have one series.
type recoveredPost struct {
	*statepb.Recovery        // nil if only is set
	only              uint64 // the durable that gets a copy of its own, below store.LevelDebts
	alone             bool   // see pairing.alone
	positions         []int
	verdicts          []verdict
	dying             map[uint64]dyingMessage // by durable: the last message of the post that becomes a letter there, and needs room for that
}

type dyingMessage struct {
	pairing
	at int // in the post
}

// post adds a message to the last post, or to a new one.
func (s *recoveryStep) post(st store.Store, position int, c candidate, v verdict) {
	if !v.stores {
		return
	}
	r := s.recoveryOf(st, c, v)
	alone := slices.ContainsFunc(v.targets, func(to pairing) bool { return to.why == "" && to.alone })
	if alone || len(s.posts) == 0 || s.posts[len(s.posts)-1].alone || !s.posts[len(s.posts)-1].join(r) {
		s.posts = append(s.posts, &recoveredPost{Recovery: r, alone: alone})
	}
	s.posts[len(s.posts)-1].add(position, v)
	for _, to := range v.targets {
		if to.why == whyApart && s.level < store.LevelDebts { // the store remembers no debt, so the same transaction makes the copy
			to.why = ""
			p := &recoveredPost{only: to.id}
			p.add(position, verdict{targets: []pairing{to}, ttl: 1})
			s.posts = append(s.posts, p)
		}
	}
}

// recoveryOf describes one message to the store.
func (s *recoveryStep) recoveryOf(st store.Store, c candidate, v verdict) *statepb.Recovery {
	r := &statepb.Recovery{Ids: []uint64{uint64(c.ID)}, Had: !s.request.GetOfPublisher(), Pays: st.OnlyOwes(c.LostMessage)}
	retained, partial := false, c.Rest || c.Former != 0
	for _, to := range v.targets {
		switch {
		case to.why != "":
			partial = true
		case to.present == statefile.RetainedName:
			retained = true
		default:
			r.Durables = append(r.Durables, to.present)
		}
	}
	if series := st.SeriesOfCopy(c.LostMessage, r.Durables); series != 0 {
		r.Series, r.Numbers = series, []uint64{uint64(c.Number)}
	}
	if c.Alias != 0 && !r.Pays {
		r.Aliases = []uint64{uint64(c.Alias)}
	}
	if s.level < store.LevelDebts {
		return r
	}
	r.Unretained = !retained
	if c.Former != 0 {
		r.Former = []uint64{uint64(c.Former)}
	}
	if partial {
		r.Served = servedBy(st, c, v)
	}
	return r
}

// servedBy returns the records of the targets that need a message no more. A queue that was declared again has two names:
// the message knows the former one, and a lost copy of it the present one.
func servedBy(st store.Store, c candidate, v verdict) (aliases []uint64) {
	var names []string
	for _, to := range v.targets {
		if to.why == "" {
			names = append(names, to.former, to.present)
		}
	}
	if v.unretainable && !st.Served(statefile.RetainedName, c.LostMessage) {
		names = append(names, statefile.RetainedName)
	}
	for _, name := range slices.Compact(names) {
		aliases = append(aliases, uint64(alias.OfServed(name, c.Original())))
	}
	return aliases
}

// join adds the description of one message, and reports whether the post can have it.
func (p *recoveredPost) join(r *statepb.Recovery) bool {
	if p.Recovery == nil || p.Series != r.Series || p.Pays != r.Pays || p.Unretained != r.Unretained || !slices.Equal(p.Durables, r.Durables) {
		return false
	}
	if (p.Served == nil) != (r.Served == nil) || (p.Former == nil) != (r.Former == nil) || r.Series != 0 && r.Numbers[0] <= p.Numbers[len(p.Numbers)-1] {
		return false
	}
	p.Ids, p.Numbers, p.Aliases = append(p.Ids, r.Ids...), append(p.Numbers, r.Numbers...), append(p.Aliases, r.Aliases...)
	p.Served, p.Former = append(p.Served, r.Served...), append(p.Former, r.Former...)
	return true
}

func (p *recoveredPost) add(position int, v verdict) {
	if p.dying == nil {
		p.dying = map[uint64]dyingMessage{}
	}
	for _, to := range v.targets {
		if to.why == "" && len(to.letterRooms) > 0 {
			p.dying[to.id] = dyingMessage{to, len(p.positions)}
		}
	}
	p.positions, p.verdicts = append(p.positions, position), append(p.verdicts, v)
}

// fill gives a transaction its posts, and returns their batches. The error is message.ErrFull if they are too large together.
func (s *recoveryStep) fill(t *statepb.Transact) (batches [][]byte, _ error) {
	size := 0
	for _, p := range s.posts {
		if size > message.MaxBatchSize { // each batch repeats the names of the fields
			return nil, message.ErrFull
		}
		b, err := s.encodeKept(p)
		if err != nil {
			return nil, err
		}
		t.Posts = append(t.Posts, &statepb.Post{Store: s.target.Store.ID, Durable: p.only, Bytes: uint32(len(b)), Recovery: p.Recovery})
		batches, size = append(batches, b), size+len(b)
	}
	return batches, nil
}

// encode returns the batch of a post. Each message has the rest of its time to live.
// A selection keeps the names of all fields in the request, which would be too much for a message alone.
func (s *recoveryStep) encode(p *recoveredPost) ([]byte, error) {
	if !p.alone && !slices.ContainsFunc(p.verdicts, func(v verdict) bool { return v.ttl != 0 }) {
		return s.batch.AppendSelection(nil, p.positions)
	}
	var b message.Builder
	b.AllowReserved()
	for i, position := range p.positions {
		m, err := s.batch.Message(position)
		if err != nil {
			return nil, err
		}
		m.TTL = time.Duration(p.verdicts[i].ttl)
		if err := b.Add(&m); err != nil {
			return nil, err
		}
	}
	return b.AppendTo(nil, message.Options{}), nil
}
