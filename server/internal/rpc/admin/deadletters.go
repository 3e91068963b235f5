package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/meter"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// Operators look through the letters of a dead-letter store in pages. A page is bounded, however
// many letters there are, and one transaction moves or deletes its letters.

const (
	// pageLetters and pageBytes bound the letters of a page, but for its first.
	pageLetters = 1024
	pageBytes   = 1 << 20
	// pageRead bounds what is read from the log for one page, but for its first batch.
	pageRead = 8 << 20
	// pagesTime is how long one call moves or deletes letters, page by page.
	pagesTime = time.Second
)

// letter is a dead letter in its store.
type letter struct {
	message.Message // unpacked
	stored          message.Message
	id              message.ID
	stamp           int64
	store, durable  string // that it comes from
	unwanted        bool   // by the store to which an operator sends it
}

// isFrom reports whether the letter comes from a durable, or from the queue with that name.
func (x *letter) isFrom(name string) bool { return x.durable == name || queuename.Of(name)(x.durable) }

// letterBox is a dead-letter store in which an operator looks for letters.
type letterBox struct {
	admin   *Admin
	target  *route.Target
	which   *perdurepb.LetterFilter
	matcher *message.Matcher
	next    message.ID // 0: there are no more
	until   message.ID
	load    uint64    // the last load when the page was read
	letters []*letter // of the page
}

// letterBox opens a store whose cluster this server leads.
func (adm *Admin) letterBox(ctx context.Context, name string, which *perdurepb.LetterFilter) (*letterBox, error) {
	t, err := adm.Finder.StoreTarget(ctx, "", name)
	if err != nil {
		return nil, err
	}
	b := &letterBox{admin: adm, target: t, which: which, next: message.ID(max(which.GetNextId(), 1)), until: message.ID(which.GetUntilId())}
	matcher := which.GetMatcher()
	if which.GetReason() != "" {
		matcher = strings.TrimPrefix(matcher, "+") // clients put this mark before a matcher with a reason
	}
	if b.matcher, err = message.ParseMatcher(translate.OrAll(matcher)); err != nil {
		return nil, err
	}
	if len(which.GetIds())%2 != 0 {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "ids has %d ids; each range needs a first and a last id", len(which.GetIds()))
	}
	if n := len(which.GetIds()); n > 0 {
		b.next = max(b.next, message.ID(which.GetIds()[0]))
	}
	takes := false
	err = t.Do(ctx, func(svc *service.Core) {
		_, takes = svc.Durable(store.RetainedBy(t.Store.ID))
		if now, ok := svc.Store(t.Store.ID); ok && b.until == 0 {
			b.until = now.LastID()
		}
	})
	if err == nil && !takes {
		err = fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "store %s has no dead letters: no durable of cluster %s names it as its dead_letter%s", name, t.Cluster.Name, lettersElsewhere(t.Store))
	}
	return b, err
}

// lettersElsewhere returns advice that names the stores to which a store sends its failed messages, if there are any.
func lettersElsewhere(s *catalog.StoreView) string {
	if len(s.LetterStores) == 0 {
		return ""
	}
	return "; its own failed messages go to " + strings.Join(s.LetterStores, ", ")
}

// page reads the next letters that the filter selects, at most the given number. There may be none
// although there are more.
func (b *letterBox) page(ctx context.Context, room meter.Grant, most int) error {
	b.letters = b.letters[:0]
	var found []store.Found
	var next message.ID
	err := b.target.Do(ctx, func(svc *service.Core) {
		b.load = svc.LastLoad()
		found, next = svc.Browse(store.Reading{Store: b.target.Store.ID, Durable: store.RetainedBy(b.target.Store.ID), From: b.next, Until: b.until}, hosted.BrowseBatches)
	})
	if err != nil {
		return err
	}
	if err := room.Check(b.toRead(found)); err != nil {
		return err
	}
	r := stored.Reader{Log: b.target.Service.Group.Log(), Allow: room.Check}
	read, size := 0, 0
	for i := range found {
		f := &found[i]
		if !b.names(f.First, f.Last()) {
			continue
		}
		if read += int(f.Bytes); read > pageRead && i > 0 {
			b.next = f.Runs[0].First
			return nil
		}
		for _, run := range f.Runs {
			for id := run.First; id <= run.Last; id++ {
				x, ok, err := b.letter(&r, f, id)
				switch {
				case errors.As(err, new(meter.NeedsRoom)):
					return err
				case errors.Is(err, cluster.ErrCollected):
					b.next = id // it was purged meanwhile, or compaction has moved it
					return nil
				case errors.Is(err, cluster.ErrDamaged) && len(b.letters) > 0:
					b.next = id // the next page has the error
					return nil
				case errors.Is(err, cluster.ErrDamaged):
					return b.target.NameLost(err)
				case err != nil:
					return fault.Damaged(f, err)
				case !ok:
					continue
				}
				size += len(x.stored.Body)
				if n := len(b.letters); n > 0 && (n >= most || size > pageBytes) {
					b.next = id
					return nil
				}
				if err := room.Check(size); err != nil {
					return err
				}
				b.letters = append(b.letters, &x)
			}
		}
	}
	b.next = next
	return nil
}

// toRead returns how many bytes of the batches a page may keep in memory.
func (b *letterBox) toRead(found []store.Found) (bytes int) {
	for i := range found {
		f := &found[i]
		if !b.names(f.First, f.Last()) {
			continue
		}
		if bytes+int(f.Bytes) > pageRead && i > 0 {
			break
		}
		bytes += int(f.Bytes)
	}
	return bytes
}

// names reports whether the operator asks for ids in this range.
func (b *letterBox) names(first, last message.ID) bool {
	ids := b.which.GetIds()
	for r := range slices.Chunk(ids, 2) {
		if message.ID(r[0]) <= last && message.ID(r[1]) >= first {
			return true
		}
	}
	return len(ids) == 0
}

// letter reads a message, and reports whether it is a letter that the filter selects.
func (b *letterBox) letter(r *stored.Reader, f *store.Found, id message.ID) (x letter, ok bool, err error) {
	if !b.names(id, id) {
		return x, false, nil
	}
	x = letter{id: id, stamp: f.Stamp}
	batch, err := r.Batch(f.Batch)
	if err != nil {
		return x, false, err
	}
	at := int(id - f.First)
	if x.stored, err = batch.Message(at); err != nil {
		return x, false, err
	}
	x.Message = x.stored
	if err = x.Unpack(); err != nil {
		return x, false, err
	}
	reason, ok := x.Header(message.HeaderReason) // a message that was published here has none
	if want := b.which.GetReason(); !ok || want != "" && want != reason {
		return x, false, nil
	}
	x.store, _ = x.Header(message.HeaderStore)
	x.durable, _ = x.Header(message.HeaderDurable)
	if w := b.which; w.GetStore() != "" && w.GetStore() != x.store || w.GetDurable() != "" && !x.isFrom(w.GetDurable()) {
		return x, false, nil
	}
	if b.matcher.All() {
		return x, true, nil
	}
	if _, packed := x.stored.Header(message.HeaderPacked); packed {
		inner, err := message.ParseBatch(x.stored.Body)
		return x, err == nil && b.matcher.Match(inner, 0), err
	}
	return x, b.matcher.Match(batch, at), nil
}

// DeadLetters implements perdurepb.AdminServer.
func (adm *Admin) DeadLetters(ctx context.Context, m *perdurepb.DeadLettersRequest) (*perdurepb.DeadLettersResponse, error) {
	b, err := adm.letterBox(ctx, m.GetStore(), m.GetWhich())
	if err != nil {
		return nil, fault.Of(err)
	}
	most := pageLetters
	if n := int(m.GetLimit()); n > 0 {
		most = min(most, n)
	}
	r := &perdurepb.DeadLettersResponse{UntilId: uint64(b.until), Cluster: b.target.Cluster.Name}
	err = adm.Guard.Answer(ctx, b.target.Store.Name, func(room meter.Grant) error {
		err := b.page(ctx, room, most)
		if err == nil {
			r.Letters, err = b.protos(m.GetContent())
		}
		return err
	})
	if err != nil {
		return nil, b.target.Fault(err)
	}
	r.NextId = uint64(b.next)
	return r, nil
}

// protos returns the letters of the page as a client gets them.
func (b *letterBox) protos(content bool) (list []*perdurepb.DeadLetter, err error) {
	for _, x := range b.letters {
		p, err := x.proto(content)
		if err != nil {
			return nil, err
		}
		list = append(list, p)
	}
	return list, nil
}

func (x *letter) proto(content bool) (*perdurepb.DeadLetter, error) {
	p := &perdurepb.DeadLetter{Id: uint64(x.id), Stamp: x.stamp, Store: x.store, Durable: x.durable, Bytes: uint64(len(x.Body))}
	p.Reason, _ = x.Header(message.HeaderReason)
	p.Error, _ = x.Header(message.HeaderError)
	// Only servers write these headers, and a client that cannot read one shows nothing.
	text, _ := x.Header(message.HeaderDeliveries)
	p.Deliveries, _ = strconv.ParseUint(text, 10, 32)
	text, _ = x.Header(message.HeaderID)
	id, _ := message.ParseID(text)
	p.OriginId = uint64(id)
	text, _ = x.Header(message.HeaderTime)
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		p.OriginStamp = at.UnixNano()
	}
	if content {
		var b message.Builder
		b.AllowReserved()
		if err := b.Add(&x.stored); err != nil {
			return nil, err
		}
		p.Message = b.AppendTo(nil, message.Options{})
	}
	return p, nil
}

// take removes letters from the store, and does what else is in the transaction.
func (b *letterBox) take(ctx context.Context, letters []*letter, why uint32, t *statepb.Transact, batches ...[]byte) (done bool, err error) {
	if len(letters) == 0 {
		return true, nil
	}
	in := &statepb.SettleIn{Durable: store.RetainedBy(b.target.Store.ID), Why: why, Strict: true}
	for i := range letters {
		if n := len(in.Ranges); n > 0 && in.Ranges[n-1]+1 == uint64(letters[i].id) {
			in.Ranges[n-1]++
		} else {
			in.Ranges = append(in.Ranges, uint64(letters[i].id), uint64(letters[i].id))
		}
	}
	t.Settles, t.Load = []*statepb.SettleIn{in}, &b.load
	r, err := submit.One[store.Result](ctx, b.target.Service.Group, store.AppendTransact(nil, 0, 0, 0, t, batches...))
	if err != nil {
		return false, err
	}
	if r.Code == store.Conflict || r.Code == store.Unwanted {
		return false, nil // another operator has taken some of them, or has deleted the durable that wanted them
	}
	if r.Code != store.OK {
		return false, fault.OfResult(r)
	}
	return true, nil
}

// each calls do for one page after the other, for a while. do returns how many letters it has taken,
// and whether the page is done; if not, the page is read again. An error after some letters were
// taken is left to the next call.
func (b *letterBox) each(ctx context.Context, do func() (taken int, done bool, err error)) (letters uint64, err error) {
	feed := b.admin.Guard.Feed(ctx, b.target.Store.Name)
	for start := time.Now(); b.next != 0 && time.Since(start) < pagesTime; {
		at := b.next
		n, done := 0, false
		err := feed.Load(ctx, func(room meter.Grant) error {
			err := b.page(ctx, room, pageLetters)
			if err == nil {
				n, done, err = do()
			}
			b.letters = nil // nothing counts them any more
			return err
		})
		letters += uint64(n)
		if err != nil || !done {
			b.next = at
		}
		if err != nil && letters == 0 {
			return 0, b.target.Fault(err)
		}
		if err != nil {
			break
		}
	}
	return letters, nil
}

// PurgeDeadLetters implements perdurepb.AdminServer.
func (adm *Admin) PurgeDeadLetters(ctx context.Context, m *perdurepb.PurgeDeadLettersRequest) (*perdurepb.PurgeDeadLettersResponse, error) {
	b, err := adm.letterBox(ctx, m.GetStore(), m.GetWhich())
	if err != nil {
		return nil, fault.Of(err)
	}
	n, err := b.each(ctx, func() (int, bool, error) {
		done, err := b.take(ctx, b.letters, 1+uint32(store.Purged), &statepb.Transact{})
		if !done {
			return 0, false, err
		}
		return len(b.letters), true, nil
	})
	if err != nil {
		return nil, err
	}
	return &perdurepb.PurgeDeadLettersResponse{Letters: n, NextId: uint64(b.next), UntilId: uint64(b.until)}, nil
}

// redriving collects the messages of a page by where they go.
type redriving struct {
	box     *letterBox
	to      *catalog.StoreView // of the operator's endpoint; nil: back to their durables
	posts   []*redriven
	lost    map[[2]string]uint64
	letters []*letter // that go
}

// redriven are messages for one durable, or for all of a store.
type redriven struct {
	message.Builder
	place
}

// place is where letters go.
type place struct {
	store, durable uint64     // without a durable, all of the store get them
	room           store.Room // of the durable
}

// errNoRoom says that a letter would pass a limit of its durable, which would then discard a message.
var errNoRoom = errors.New("the durable has no room")

// RedriveDeadLetters implements perdurepb.AdminServer.
func (adm *Admin) RedriveDeadLetters(ctx context.Context, m *perdurepb.RedriveDeadLettersRequest) (*perdurepb.RedriveDeadLettersResponse, error) {
	b, err := adm.letterBox(ctx, m.GetStore(), m.GetWhich())
	if err != nil {
		return nil, fault.Of(err)
	}
	d := redriving{box: b, lost: map[[2]string]uint64{}}
	if m.GetEndpoint() != "" {
		to, err := adm.Finder.Resolve(m.GetEndpoint())
		if err != nil {
			return nil, fault.Of(err)
		}
		home, _ := adm.Realm.View().StoreNamed(b.target.Store.Name) // both stores may have moved since the look for the letters
		switch {
		case home != nil && home.ID != b.target.Cluster.ID:
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "store %s has moved to cluster %s; try again", b.target.Store.Name, home.Name)
		case to.Cluster.ID != b.target.Cluster.ID:
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "endpoint %s leads to cluster %s, and the dead letters are in cluster %s; name an endpoint of that one, because a dead letter moves in one step", m.GetEndpoint(), to.Cluster.Name, b.target.Cluster.Name)
		case to.Store.ID == b.target.Store.ID:
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "endpoint %s leads to the dead-letter store itself", m.GetEndpoint())
		}
		d.to = to.Store
	}
	n, err := b.each(ctx, func() (int, bool, error) { return d.page(ctx) })
	if err != nil {
		return nil, err
	}
	r := &perdurepb.RedriveDeadLettersResponse{Letters: n, NextId: uint64(b.next), UntilId: uint64(b.until)}
	for from, letters := range d.lost {
		lost := &perdurepb.LostOrigin{Store: from[0], Durable: from[1], Letters: letters}
		if c, _ := adm.Realm.View().StoreNamed(from[0]); c != nil && c.ID != b.target.Cluster.ID && d.to == nil { // a link has brought the letters
			lost.Cluster = c.Name
		}
		r.Lost = append(r.Lost, lost)
	}
	slices.SortFunc(r.Lost, func(a, b *perdurepb.LostOrigin) int {
		return strings.Compare(a.Store+"\x00"+a.Durable, b.Store+"\x00"+b.Durable)
	})
	return r, nil
}

// page moves the letters of a page, as many as fit into a transaction and into their durables.
func (d *redriving) page(ctx context.Context) (moved int, done bool, err error) {
	places, err := d.places(ctx)
	if err != nil {
		return 0, false, err
	}
	d.posts, d.letters = nil, nil
	lost := map[[2]string]uint64{}
	for i, x := range d.box.letters {
		from := [2]string{x.store, x.durable}
		at, ok := places[from]
		if !ok || x.unwanted {
			lost[from]++
			continue
		}
		if err := d.post(at, x); errors.Is(err, message.ErrFull) {
			d.box.next, d.box.letters = x.id, d.box.letters[:i]
			break
		} else if errors.Is(err, errNoRoom) && i > 0 { // the batch has the letter already, so begin again
			d.box.next, d.box.letters = x.id, d.box.letters[:i]
			return d.page(ctx)
		} else if errors.Is(err, errNoRoom) {
			f := fault.Newf(perdurepb.Reason_REASON_STORE_FULL, "dead letter %v would pass a limit of durable %s of store %s; "+
				"wait until its subscribers have made room, or raise its limit", x.id, x.durable, x.store)
			f.Cause, f.Durable = cause.DurableLimit, x.durable
			return 0, false, f
		} else if err != nil {
			return 0, false, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "dead letter %v cannot be sent: %v", x.id, err)
		}
		d.letters = append(d.letters, x)
	}
	t := &statepb.Transact{MustBeWanted: d.to != nil, OnlyAdds: d.to == nil}
	var batches [][]byte
	for _, p := range d.posts {
		into, f := d.box.target.Neighbour(ctx, p.store)
		if f == nil {
			f = into.Admit(route.Move)
		}
		if f != nil {
			return 0, false, f
		}
		batch := p.AppendTo(nil, message.Options{})
		batches = append(batches, batch)
		t.Posts = append(t.Posts, &statepb.Post{Store: p.store, Durable: p.durable, Bytes: uint32(len(batch))})
	}
	if d.to != nil && len(batches) > 0 {
		if found, err := d.markUnwanted(ctx, batches[0]); err != nil {
			return 0, false, err
		} else if found {
			return d.page(ctx)
		}
	}
	done, err = d.box.take(ctx, d.letters, 0, t, batches...)
	full := err != nil && fault.Of(err).Reason == perdurepb.Reason_REASON_STORE_FULL
	if full && len(d.letters) == 1 {
		f := fault.Of(err)
		f.Text = fmt.Sprintf("dead letter %v does not fit: %s; wait for room, raise the limit, or select others", d.letters[0].id, f.Text)
		return 0, false, f
	}
	if full { // fewer may fit
		half := slices.Index(d.box.letters, d.letters[len(d.letters)/2])
		d.box.next, d.box.letters = d.box.letters[half].id, d.box.letters[:half]
		return d.page(ctx)
	}
	if !done {
		return 0, false, err
	}
	for from, n := range lost {
		d.lost[from] += n
	}
	return len(d.letters), true, nil
}

// markUnwanted marks the letters that the store of the endpoint would drop, and reports whether there are any. batch has the letters that go.
func (d *redriving) markUnwanted(ctx context.Context, batch []byte) (found bool, err error) {
	var marks store.Marks
	if err := d.box.target.Do(ctx, func(svc *service.Core) { marks = svc.WouldDrop(d.to.ID, batch) }); err != nil {
		return false, err
	}
	for i, x := range d.letters {
		x.unwanted = marks.Has(i)
	}
	return marks != "", nil
}

// places finds where the letters of the page go, by the names of their store and durable.
func (d *redriving) places(ctx context.Context) (map[[2]string]place, error) {
	places := map[[2]string]place{}
	if d.to != nil {
		for _, x := range d.box.letters {
			places[[2]string{x.store, x.durable}] = place{store: d.to.ID}
		}
		return places, nil
	}
	return places, d.box.target.Do(ctx, func(svc *service.Core) {
		for _, x := range d.box.letters {
			from := [2]string{x.store, x.durable}
			if _, ok := places[from]; ok {
				continue
			}
			at := slices.IndexFunc(d.box.target.Cluster.Stores, func(s catalog.StoreView) bool { return s.Name == x.store })
			if at < 0 {
				continue
			}
			id := d.box.target.Cluster.Stores[at].ID
			if to, ok := svc.DurableByName(id, x.durable); ok && !to.Kind().Keyed() {
				places[from] = place{id, to.ID(), to.Room()}
			}
		}
	})
}

// post adds a message without the headers of a letter.
func (d *redriving) post(at place, x *letter) error {
	i := slices.IndexFunc(d.posts, func(p *redriven) bool { return p.place == at })
	if i < 0 {
		i = len(d.posts)
		d.posts = append(d.posts, &redriven{place: at})
		d.posts[i].SetMaxMessageSize(message.HardMaxMessageSize)
	}
	m, p := x.Message, d.posts[i]
	m.DropReserved()
	if err := p.Add(&m); err != nil {
		return err
	}
	if p.durable != 0 && !p.room.Holds(uint64(p.Len()), uint64(p.Size())) {
		return errNoRoom
	}
	return nil
}
