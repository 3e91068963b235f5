package catalog

import (
	"bytes"
	"fmt"
	"iter"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// A program that adds endpoints one by one makes many revisions that differ in a few lines. So from
// LevelPack on, the page of an older revision is packed: it has only its difference from the whole page
// of the next revision. The constants below are part of that level.
const (
	// wholeEvery is the distance between revisions that stay whole. It bounds the work to read one.
	wholeEvery = 256
	// packAtOnce is after how many bytes a command stops packing. The next definition continues.
	packAtOnce = 32 << 20
)

// Revision is a definition that was applied.
type Revision struct {
	Number uint64 // from 1 on
	Stamp  int64  // cluster time, ns since 1970
	File   string
	// Document is as applied, and not to be changed. In [View.History] it is nil if the revision is packed.
	Document []byte
	// Moves says that stores have moved to other clusters. Like Document, it is not set if the revision is packed.
	Moves bool

	page  []byte // whole; nil if the revision is packed
	delta []byte // otherwise: gives that page from the one of the next revision
}

// revisionOf returns the revision of a page. p is what the page says. The result shares the memory of page.
func revisionOf(p *statepb.CatalogRevision, page []byte) Revision {
	within := func(field []byte) []byte {
		if at := bytes.Index(page, field); at >= 0 {
			return page[at : at+len(field) : at+len(field)]
		}
		return field
	}
	r := Revision{Number: p.GetNumber(), Stamp: p.GetStamp(), File: p.GetFile(), Moves: p.GetMoves()}
	if len(p.GetDelta()) > 0 {
		r.delta = within(p.GetDelta())
	} else {
		r.page, r.Document = page, within(p.GetDocument())
	}
	return r
}

// putRevision writes the page of a revision.
func (m *Machine) putRevision(p *statepb.CatalogRevision) Revision {
	key := revisionKey(p.GetNumber())
	m.put(key, p)
	return revisionOf(p, m.pages[key])
}

// addRevision makes r the newest revision, with the current definition.
func (m *Machine) addRevision(r Revision) {
	m.revisions = append(m.revisions, m.putRevision(&statepb.CatalogRevision{
		Number: r.Number, Stamp: r.Stamp, File: r.File, Document: r.Document, Definition: definitionPage(m.current), Moves: r.Moves,
	}))
}

// pack packs older revisions. It begins with the oldest, so the revision after each is still whole.
func (m *Machine) pack() {
	if m.level() < LevelPack {
		return
	}
	list, done := slices.Clone(m.revisions), 0 // views share the old list
	for i := 0; i < len(list)-1 && done < packAtOnce; i++ {
		if r := list[i]; r.page != nil && r.Number%wholeEvery != 0 {
			list[i] = m.putRevision(&statepb.CatalogRevision{Number: r.Number, Stamp: r.Stamp, File: r.File, Delta: deltaOf(list[i+1].page, r.page)})
			done += len(r.page)
		}
	}
	m.revisions = list
}

// At returns a revision. 0 stands for the newest.
func (v *View) At(revision uint64) (Revision, bool) {
	if revision == 0 {
		revision = v.Revision
	}
	for r := range v.Revisions(revision) {
		if r.Number == revision {
			return r, true
		}
		break
	}
	return Revision{}, false
}

// Revisions yields the revisions up to a number with their documents, the newest first. It omits those
// whose pages are damaged.
func (v *View) Revisions(upTo uint64) iter.Seq[Revision] {
	return func(yield func(Revision) bool) {
		first := sort.Search(len(v.History), func(i int) bool { return v.History[i].Number > upTo }) - 1
		if first < 0 {
			return
		}
		whole := first + slices.IndexFunc(v.History[first:], func(r Revision) bool { return r.page != nil }) // the newest is
		var page []byte
		for i := whole; i >= 0; i-- {
			r := v.History[i]
			if r.page != nil {
				page = r.page
			} else if page = applyDelta(page, r.delta); i <= first {
				var p statepb.CatalogRevision
				if proto.Unmarshal(page, &p) != nil || p.GetNumber() != r.Number {
					continue
				}
				r = revisionOf(&p, page)
			}
			if i <= first && !yield(r) {
				return
			}
		}
	}
}

// Changes returns how many changes led from the revision before to this one. before is nil for the
// first revision. Both must have their documents.
func (r *Revision) Changes(before *Revision) (int, error) {
	next, err := r.definition()
	if err != nil || before == nil {
		return len(realm.Diff(nil, next)), err
	}
	old, err := before.definition()
	if !r.Moves {
		return len(realm.DiffWithoutMoves(old, next)), err
	}
	return len(realm.Diff(old, next)), err
}

// definition returns the definition as it was applied. It does not read the document, whose rules
// may have changed.
func (r *Revision) definition() (*realm.Realm, error) {
	var p statepb.CatalogRevision
	if err := proto.Unmarshal(r.page, &p); err != nil {
		return &realm.Realm{}, fmt.Errorf("catalog: revision %d: %w", r.Number, err)
	}
	return definition(p.GetDefinition()), nil
}
