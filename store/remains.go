package store

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// Remains is what a saved state says of the messages of one store that a fork has cut off.
type Remains struct {
	cut      func(message.ID) bool
	level    Level
	durables []*remainingDurable
	pages    storeExtensions
}

type remainingDurable struct {
	*Remains
	name    string
	matcher *message.Matcher
	pending durable.Pending
	keys    map[message.ID]string // of the messages that are cut off
	deleted []LostMessage
	changed map[string]bool // the keys of both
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
			s := &Remains{cut: cut[r.Name], level: Level(file.Manifest().Level)}
			if stores = append(stores, s); s.cut != nil {
				all[r.Name] = s
			}
		case *statefile.Durable:
			d := &remainingDurable{Remains: stores[r.Store], name: r.Name, keys: map[message.ID]string{}, changed: map[string]bool{}}
			if durables, d.durables = append(durables, d), append(d.durables, d); r.Matcher != "" {
				d.matcher, err = message.ParseMatcher(r.Matcher)
			}
		case *statefile.Pending:
			for _, run := range r.Runs {
				durables[r.Durable].pending.AddRange(run.First, run.N)
			}
		case *statefile.Page:
			if r.Durable {
				return durables[r.Owner].loadKeys(r)
			}
			if slices.Contains([]byte{pageBranches, pageInlets, pageOrigins, pageRecovered, pageFormer}, r.Kind) {
				return extensionOf(stores[r.Owner].pages.each, r.Kind).LoadPage(r.Number, r.Value)
			}
		}
		return err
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
// that a durable wants such messages, and does not have this one.
func (r *Remains) Message(b message.Batch, i int, id message.ID) (l LostMessage, acknowledged bool) {
	l.ID = id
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
			if key, ok := d.keys[id]; ok {
				if l.Keys == nil {
					l.Keys = map[string]string{}
				}
				l.Keys[d.name] = key
			}
		case !outlet && !acknowledged:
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

// Recovered reports whether the store had recovered the message with an earlier id.
func (r *Remains) Recovered(id message.ID) bool { return r.pages.recovered.ids.Contains(id) }

// Crossed reports whether a destination with these positions has had a message.
func (r *Remains) Crossed(id message.ID, have Positions) bool {
	return have.End(r.pages.branches.of(id)).ID >= id
}

// HidesOrigins reports whether links have brought messages, and the state is too old to say which.
func (r *Remains) HidesOrigins() bool { return r.level < LevelRecover && len(r.pages.inlets.list) > 0 }
