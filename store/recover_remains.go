package store

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// Remains is what a saved state says of the messages of one store that a fork has cut off.
type Remains struct {
	cut      func(message.ID) bool
	level    Level
	time     int64 // T of the state
	durables []*remainingDurable
	pages    storeExtensions
	sent     *Publications

	independent []string // its maps that no publish reaches
}

// Publications is what a saved state remembers of the batches that publishers have sent to one store, by their first ids.
type Publications struct {
	wanted  func(message.ID) bool    // nil: none
	batches map[message.ID]sentBatch // of sessions
	keys    map[message.ID]digest
}

func newPublications(wanted func(message.ID) bool) *Publications {
	return &Publications{wanted, map[message.ID]sentBatch{}, map[message.ID]digest{}}
}

// ReadPublications reads a whole state, and returns what it remembers for each store.
func ReadPublications(in io.Reader) (map[string]*Publications, error) {
	file, err := statefile.NewReader(in)
	if err != nil {
		return nil, err
	}
	all := map[string]*Publications{}
	var stores []*Publications // by position
	return all, file.Each(func(r statefile.Record) error {
		switch r := r.(type) {
		case *statefile.Store:
			all[r.Name] = newPublications(func(message.ID) bool { return true })
			stores = append(stores, all[r.Name])
		case *statefile.Session:
			stores[r.Store].loadSession(r)
		case *statefile.Page:
			if !r.Durable && hasPublishKeys(r.Kind) {
				stores[r.Owner].loadPublishKeys(r)
			}
		}
		return nil
	})
}

// Describe returns the id and the aliases of message i of a batch. It finds the aliases only if the batch is whole.
func (s *Publications) Describe(b message.Batch, i int, id message.ID) LostMessage {
	l, first := LostMessage{ID: id}, id-message.ID(i)
	if sent, ok := s.batches[first]; ok && sent.sum == b.Sum() {
		l.Alias = sent.alias + 1 + message.ID(i)
	}
	if key, ok := s.keys[first]; ok {
		l.KeyAlias = alias.OfKey(id.Epoch(), key[:], b.Sum())
	}
	return l
}

type sentBatch struct {
	alias message.ID
	sum   uint64 // that of a transaction differs, and its batch may be in another store
}

type remainingDurable struct {
	*Remains
	name    string
	matcher *message.Matcher
	rematch lastRematch
	pending durable.Pending
	keys    map[message.ID]string // of the messages that are cut off
	deleted []LostMessage
	changed map[string]bool // the keys of both
	alone   bool            // it is an independent map
}

// ReadRemains reads a whole state. cut has a function for each store that the caller asks for. It reports whether an id is cut off.
func ReadRemains(in io.Reader, cut map[string]func(message.ID) bool) (map[string]*Remains, error) {
	file, err := statefile.NewReader(in)
	if err != nil {
		return nil, err
	}
	all := map[string]*Remains{}
	var stores []*Remains // by position
	var durables []*remainingDurable
	return all, file.Each(func(r statefile.Record) (err error) {
		switch r := r.(type) {
		case *statefile.Store:
			s := &Remains{cut: cut[r.Name], level: Level(file.Manifest().Level), time: file.Manifest().Time, sent: newPublications(cut[r.Name])}
			s.independent = file.Manifest().IndependentMaps[r.Name]
			if stores = append(stores, s); s.cut != nil {
				all[r.Name] = s
			}
		case *statefile.Durable:
			d := &remainingDurable{Remains: stores[r.Store], name: r.Name, keys: map[message.ID]string{}, changed: map[string]bool{}}
			d.alone = slices.Contains(d.independent, r.Name)
			if durables, d.durables = append(durables, d), append(d.durables, d); r.Matcher != "" {
				d.matcher, err = message.ParseStoredMatcher(r.Matcher)
			}
		case *statefile.Pending:
			for _, run := range r.Runs {
				durables[r.Durable].pending.AddRange(run.First, run.N)
			}
		case *statefile.Session:
			stores[r.Store].sent.loadSession(r)
		case *statefile.Page:
			if r.Durable && r.Kind == pageRematch {
				return durables[r.Owner].rematch.LoadPage(r.Number, r.Value)
			}
			if r.Durable {
				return durables[r.Owner].loadKeys(r)
			}
			if hasPublishKeys(r.Kind) {
				stores[r.Owner].sent.loadPublishKeys(r)
			}
			if slices.Contains([]byte{pageClock, pageBranches, pageInlets, pageOrigins, pageRecovered, pageFormer}, r.Kind) {
				return extensionOf(stores[r.Owner].pages.each, r.Kind).LoadPage(r.Number, r.Value)
			}
		}
		return err
	})
}

func (s *Publications) loadSession(x *statefile.Session) {
	for i, o := range x.Outcomes {
		if s.wanted != nil && s.wanted(o.First) {
			s.batches[o.First] = sentBatch{alias.OfSequence(o.First.Epoch(), x.ID, x.Last-uint64(len(x.Outcomes)-1-i)), o.Sum}
		}
	}
}

func hasPublishKeys(kind byte) bool { return kind == pagePublishKeys || kind == pageAutomaticKeys }

func (s *Publications) loadPublishKeys(p *statefile.Page) {
	(&publishKeyPage{data: p.Value}).each(func(k keyRecord, _ uint64) {
		for _, first := range k.posts.IDs() {
			if s.wanted != nil && s.wanted(first) {
				s.keys[first] = k.digest
			}
		}
	})
}

// loadKeys takes the changes that are cut off from a page of a [keyTable].
func (d *remainingDurable) loadKeys(p *statefile.Page) error {
	if d.cut == nil || p.Kind != pageTable || p.Number == 0 {
		return nil
	}
	in := decoder{b: p.Value}
	for len(in.b) > 0 && !in.failed {
		key, e := in.text(), entry{message.ID(in.uint64()), in.uint64(), in.int(1) == 1}
		if !d.cut(e.id) {
			continue
		}
		if d.changed[key] = true; e.deleted {
			d.deleted = append(d.deleted, LostMessage{ID: e.id, Durables: []string{d.name}, Keys: map[string]string{d.name: key}, Deleted: true})
		} else {
			d.keys[e.id] = key
		}
	}
	if err := in.end(); err != nil {
		return fmt.Errorf("the keys of durable %q: %w", d.name, err)
	}
	return nil
}

// Message describes message i of a batch, which has an id. The state must keep that message. acknowledged reports
// that a durable wants such messages, and does not have this one. A durable does not count for the messages from before its matcher.
func (r *Remains) Message(b message.Batch, i int, id message.ID) (l LostMessage, acknowledged bool) {
	l = r.sent.Describe(b, i, id)
	if s, _ := r.pages.former.at(id); uint64(id) <= s.series {
		l.Former = s.numberOf(id)
	}
	backlog := false
	for _, d := range r.durables {
		outlet := statefile.IsOutlet(d.name)
		switch {
		case d.name == statefile.RetainedName:
		case d.pending.Contains(id):
			l.Durables, backlog = append(l.Durables, d.name), backlog || outlet
			l.Unretained = l.Unretained || d.alone && !r.Retains(id)
			if key, ok := d.keys[id]; ok {
				if l.Keys == nil {
					l.Keys = map[string]string{}
				}
				l.Keys[d.name] = key
			}
		case !outlet && !d.alone && !acknowledged && id > d.rematch.through:
			acknowledged = d.matcher.All() || d.matcher.Match(b, i)
		}
	}
	if s, _ := r.pages.origins.at(id); s.series != 0 && (backlog || r.level >= LevelRecover) {
		l.Series, l.Number = s.series, s.numberOf(id)
	}
	return l, acknowledged
}

// Deletions returns the deletions of keys that are cut off, in the order of their ids.
func (r *Remains) Deletions() (list []LostMessage) {
	for _, d := range r.durables {
		list = append(list, d.deleted...)
	}
	slices.SortFunc(list, func(a, b LostMessage) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Changed reports whether a value or a deletion of a key is cut off.
func (r *Remains) Changed(durable, key string) bool {
	return slices.ContainsFunc(r.durables, func(d *remainingDurable) bool { return d.name == durable && d.changed[key] })
}

// Retains reports whether retention has kept a message.
func (r *Remains) Retains(id message.ID) bool {
	return slices.ContainsFunc(r.durables, func(d *remainingDurable) bool { return d.name == statefile.RetainedName && d.pending.Contains(id) })
}

// Recovered reports whether the store had got a message of an earlier state again.
func (r *Remains) Recovered(l LostMessage) bool { return r.pages.hasRecovered(l) }

// Crossed reports whether a destination with these positions has had a message.
func (r *Remains) Crossed(id message.ID, have Positions) bool {
	return have.End(r.pages.branches.of(id)).ID >= id
}

// HidesOrigins reports whether links have brought messages, and the state is too old to say which.
func (r *Remains) HidesOrigins() bool { return r.level < LevelRecover && len(r.pages.inlets.list) > 0 }
