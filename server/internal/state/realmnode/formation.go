package realmnode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/process"
)

// How a realm is first formed: when every core server is up, and all are empty and
// agree on the core list, the first of them is the coordinator. It draws a realm id,
// saves it, and tells the others to found the realm. When all have done so, it founds
// the realm too. After a crash in between it continues from the saved id. The other
// servers do not take part before they hear that the coordinator has founded the realm:
// until then each of them can be told again, even if it has lost its directory. An
// empty server that hears of a founded realm joins it with a new replica: see
// rejoin.go.

// formationRetry is how long a server waits before it asks the others again.
const formationRetry = 100 * time.Millisecond

// hello is what core servers tell each other while they form a realm.
type hello struct {
	Name  string          `json:"name"`
	Core  []string        `json:"core"` // name=address, sorted
	Realm datadir.RealmID `json:"realm"`
	// Founded means that all core servers belong to Realm.
	Founded bool `json:"founded"`
	member
}

// found tells a core server to found the realm.
type found struct {
	Core  []string        `json:"core"`
	Realm datadir.RealmID `json:"realm"`
}

// formation decides whether and when this core server founds a realm.
type formation struct {
	self  CoreServer // as in core; without an id if it is not there, and so founds no realm
	core  []CoreServer
	dir   string
	log   *slog.Logger
	greet func(ctx context.Context, server CoreServer, m hello) (hello, error)
	tell  func(ctx context.Context, server CoreServer, m found) error
	// number, if not nil, gives this server its id, when it is certain that the realm is
	// founded with this list.
	number func(id uint64)
	found  func(datadir.RealmID) error // makes the local copy of the realm group, durably, once
	place  func() member               // describes this server's replica of the realm group, if it may have one
	exists func() datadir.RealmID      // returns the realm that this server knows to be founded, zero if none

	mu struct {
		sync.Mutex
		id      *datadir.Identity
		waiting string          // the reason for waiting, for status
		invited datadir.RealmID // see invite
	}
	told      process.Signal // this server now belongs to a realm
	answering chan struct{}  // see hellosAtOnce
}

func newFormation(self CoreServer, core []CoreServer, dir string, id *datadir.Identity, log *slog.Logger) *formation {
	f := &formation{self: self, core: core, dir: dir, log: log, told: process.NewSignal(), answering: make(chan struct{}, hellosAtOnce)}
	f.mu.id = id
	f.mu.waiting = "the other core servers"
	return f
}

func (f *formation) list() []string {
	names := make([]string, len(f.core))
	for i, c := range f.core {
		names[i] = c.Name + "=" + c.Addr
	}
	return names
}

// realm returns the realm that this server belongs to, zero if none.
func (f *formation) realm() datadir.RealmID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.id.Realm
}

// waitingFor returns what the formation is waiting for.
func (f *formation) waitingFor() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.waiting
}

func (f *formation) wait(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.waiting = fmt.Sprintf(format, args...)
}

// founded reports whether all core servers belong to this server's realm.
func (f *formation) founded() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.id.Founded
}

// run returns when this server may take part in its realm. It returns an error that
// wraps cluster.ErrMayHaveForgotten if this server is empty and the realm is not.
func (f *formation) run(ctx context.Context) error {
	for {
		if f.founded() {
			return nil
		}
		f.mu.Lock()
		err := f.refusesToFound()
		f.mu.Unlock()
		if err != nil {
			return err
		}
		if f.realm().Zero() {
			err = f.attempt(ctx)
		} else {
			err = f.confirm(ctx)
		}
		if err != nil {
			return err
		}
		if f.founded() {
			continue
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-f.told:
		case <-time.After(formationRetry):
		}
	}
}

// attempt asks all others once, and founds if this is the coordinator's turn.
func (f *formation) attempt(ctx context.Context) error {
	var elsewhere datadir.RealmID
	coordinator := false // whether the coordinator already belongs to a realm
	silent := false
	for _, c := range f.core {
		if c.ID == f.self.ID {
			continue
		}
		h, err := f.ask(ctx, c)
		if err != nil {
			if !silent {
				f.wait("core server %s at %s: %v", c.Name, c.Addr, err)
			}
			silent = true
			continue
		}
		if h.Founded && f.realm().Zero() {
			return fmt.Errorf("%w: this server is empty, but its realm %s exists", cluster.ErrMayHaveForgotten, h.Realm)
		}
		if !slices.Equal(h.Core, f.list()) {
			f.wait("core server %s to agree on the list: it has %v, this server %v", c.Name, h.Core, f.list())
			f.log.Warn("core lists differ", "peer", c.Name, "theirs", h.Core, "ours", f.list())
			return nil
		}
		if !h.Realm.Zero() {
			elsewhere = h.Realm
			coordinator = coordinator || c.ID == f.core[0].ID
		}
	}
	if silent {
		return nil
	}
	if f.number != nil {
		f.number(f.self.ID)
	}
	if f.self.ID == f.core[0].ID {
		return f.coordinate(ctx, elsewhere)
	}
	f.wait("core server %s to found the realm", f.core[0].Name)
	if coordinator && f.realm().Zero() {
		return fmt.Errorf("%w: this server is empty, but its realm %s exists", cluster.ErrMayHaveForgotten, elsewhere)
	}
	return nil
}

func (f *formation) ask(ctx context.Context, c CoreServer) (hello, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	h, err := f.greet(ctx, c, f.hello())
	if err != nil {
		return hello{}, err
	}
	if h.Name != c.Name {
		return hello{}, fmt.Errorf("server %s answers there: check the addresses", h.Name)
	}
	return h, nil
}

// coordinate runs on the first core server once all others are up and agree.
func (f *formation) coordinate(ctx context.Context, elsewhere datadir.RealmID) error {
	proposed, err := f.propose(elsewhere)
	if err != nil {
		return err
	}

	for _, c := range f.core[1:] {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := f.tell(ctx, c, found{Core: f.list(), Realm: proposed})
		cancel()
		if err != nil {
			f.wait("core server %s to found the realm: %v", c.Name, err)
			return nil
		}
	}
	return f.accept(proposed)
}

// propose returns the saved realm id, or draws and saves one.
func (f *formation) propose(elsewhere datadir.RealmID) (datadir.RealmID, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.refusesToFound(); err != nil {
		return datadir.RealmID{}, err
	}
	if !elsewhere.Zero() && f.mu.id.Proposed != elsewhere {
		return datadir.RealmID{}, fmt.Errorf("%w: this server is empty, but its realm %s exists", cluster.ErrMayHaveForgotten, elsewhere)
	}
	if f.mu.id.Proposed.Zero() {
		if err := f.change(func(id *datadir.Identity) { _, _ = rand.Read(id.Proposed[:]) }); err != nil {
			return datadir.RealmID{}, err
		}
	}
	return f.mu.id.Proposed, nil
}

// change changes the identity of this server, durably. mu is held.
func (f *formation) change(how func(*datadir.Identity)) error {
	next := *f.mu.id
	how(&next)
	if err := next.Save(f.dir); err != nil {
		return err
	}
	f.mu.id = &next // others may read the old one
	return nil
}

// numbered records the id of this server.
func (f *formation) numbered(id uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.change(func(own *datadir.Identity) { own.Server = id })
}

// accept makes this server part of realm, durably: it first creates the copy of the
// realm group, then records that the copy exists.
func (f *formation) accept(realm datadir.RealmID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.id.Realm == realm {
		return nil
	}
	if !f.mu.id.Realm.Zero() {
		return fmt.Errorf("this server belongs to realm %s, not %s", f.mu.id.Realm, realm)
	}
	if err := f.refusesToFound(); err != nil {
		return err
	}
	if err := f.found(realm); err != nil {
		return err
	}
	if err := f.change(func(id *datadir.Identity) {
		id.Realm, id.Founded = realm, f.self.ID == f.core[0].ID // the coordinator is the last
	}); err != nil {
		return err
	}
	f.told.Send()
	return nil
}

// confirm asks the others, the coordinator first, whether all have founded the realm,
// and records the answer.
func (f *formation) confirm(ctx context.Context) error {
	f.wait("core server %s to have founded the realm", f.core[0].Name)
	for _, c := range f.core {
		if c.ID == f.self.ID {
			continue
		}
		h, err := f.ask(ctx, c)
		if err != nil || !h.Founded {
			continue
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if h.Realm != f.mu.id.Realm {
			return fmt.Errorf("this server belongs to realm %s, and core server %s to %s; start it with a directory of its own", f.mu.id.Realm, c.Name, h.Realm)
		}
		return f.change(func(id *datadir.Identity) { id.Founded = true })
	}
	return nil
}

// hello is what this server tells others.
func (f *formation) hello() hello {
	h := hello{Name: f.self.Name, Core: f.list(), Realm: f.realm(), Founded: f.founded()}
	if f.place != nil {
		h.member = f.place()
	}
	if f.exists != nil {
		if realm := f.exists(); !realm.Zero() {
			h.Realm, h.Founded = realm, true
		}
	}
	return h
}

// hellosAtOnce bounds the answers that read the log's position. While the disk hangs, such an answer may never end.
// Without a bound, these answers would take the places of all calls, and the other servers could ask nothing else.
const hellosAtOnce = 8

// onHello answers another server. A call that has to wait ends when its caller gives up.
func (f *formation) onHello(ctx context.Context, _ hello) (hello, error) {
	select {
	case f.answering <- struct{}{}:
	case <-ctx.Done():
		return hello{}, context.Cause(ctx)
	}
	defer func() { <-f.answering }()
	return f.hello(), nil
}

// onFound carries out the coordinator's request to found the realm.
func (f *formation) onFound(m found) error {
	switch {
	case !slices.Equal(m.Core, f.list()):
		return errors.New("the core lists differ")
	case m.Realm.Zero():
		return errors.New("no realm id")
	case f.self.ID == 0:
		return errors.New("this server is not in the list")
	}
	if f.number != nil {
		f.number(f.self.ID)
	}
	return f.accept(m.Realm)
}

// invite tells this server that an existing realm has a server of its name. It reports whether this server may join that
// realm. From then on, it founds none.
func (f *formation) invite(realm datadir.RealmID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mu.id.Realm.Zero() {
		return f.mu.id.Realm == realm
	}
	if f.mu.invited.Zero() {
		f.mu.invited = realm
		f.told.Send()
	}
	return f.mu.invited == realm
}

// refusesToFound returns an error if an existing realm has invited this server. mu is held.
func (f *formation) refusesToFound() error {
	if f.mu.invited.Zero() {
		return nil
	}
	return fmt.Errorf("%w: this server is empty, but its realm %s exists", cluster.ErrMayHaveForgotten, f.mu.invited)
}

// promise records what this server knows of promotions.
func (f *formation) promise(p datadir.Promised) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.id.Promised == p {
		return nil
	}
	return f.change(func(id *datadir.Identity) { id.Promised = p })
}

// belong records that this server belongs to a realm that is founded.
func (f *formation) belong(realm datadir.RealmID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.change(func(id *datadir.Identity) { id.Realm, id.Founded = realm, true })
}
