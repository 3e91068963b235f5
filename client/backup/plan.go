package backup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// plan says from which file each store of the definition is loaded.
//
// Usually each file has exactly the stores of its cluster. A cluster that had not adopted the newest
// definition may have saved others, if it had no leader, or if the backup is of release 0.2.0. While a
// store moves, two files can then have the store, or only that of its old part.
type plan struct {
	loads map[string][]load // by cluster, in the order of loading; none for a cluster without stores
	notes []string
}

// load is what a cluster gets from one file.
type load struct {
	from   *state
	stores []string
}

// held is a store in a file.
type held struct {
	in *state
	at int // its position there
}

func (h held) summary() *statefile.StoreSummary { return &h.in.manifest.Stores[h.at] }

// used reports whether a client has published to the store, or made a durable there.
func (h held) used() bool {
	s := h.summary()
	return s.LastID != 0 || slices.ContainsFunc(s.Durables, func(d statefile.DurableSummary) bool { return d.Dynamic })
}

// newPlan returns the plan for the states of a backup. r is its definition, split into parts.
func newPlan(m *Manifest, r *realm.Realm, states []*state) (plan, error) {
	p := plan{loads: map[string][]load{}}
	own := map[string]*state{}    // by cluster
	copies := map[string][]held{} // by store
	for _, s := range states {
		own[s.Name] = s
		for at, st := range s.manifest.Stores {
			h := held{s, at}
			// Only a cluster of level 1 can give a store to another cluster. Earlier ones delete it.
			if home, _ := r.Store(st.Name); home != nil && (s.manifest.Level > 0 || home.Defined() == r.Cluster(s.Name).Defined()) {
				copies[st.Name] = append(copies[st.Name], h)
			} else if h.used() {
				p.notes = append(p.notes, fmt.Sprintf("%s has store %s with %s, which the definition has deleted; it is not restored",
					s.File.Name, st.Name, usertext.Count(st.Messages, "message")))
			}
		}
	}
	for i := range r.Clusters {
		c := &r.Clusters[i]
		for j := range c.Stores {
			if err := p.add(m, c, &c.Stores[j], own[c.Name], copies[c.Stores[j].Name]); err != nil {
				return plan{}, err
			}
		}
	}
	return p, nil
}

// add chooses one of the copies of a store. own is the file of its cluster, or nil if that is missing.
func (p *plan) add(m *Manifest, c *realm.Cluster, store *realm.Store, own *state, copies []held) error {
	switch {
	case len(copies) > 0:
	case own == nil:
		return nil // a gap says so
	case own.manifest.Revision < m.Revision:
		p.notes = append(p.notes, fmt.Sprintf("no file has store %s, because cluster %s had not adopted revision %v; the store begins empty",
			store.Name, c.Name, usertext.Revision(m.Revision)))
		return nil
	default:
		return errorf(NoBackup, "no file has store %s of cluster %s", store.Name, c.Name)
	}
	// The new part's copy counts as soon as it has arrived.
	rank := func(h held) int {
		switch {
		case h.used() && h.in == own:
			return 3
		case h.used():
			return 2
		case h.in == own:
			return 1
		}
		return 0
	}
	h := slices.MaxFunc(copies, func(a, b held) int { return rank(a) - rank(b) })
	for _, d := range h.in.durables[uint32(h.at)] {
		if why := misfit(c, store, &d); why != "" {
			return errorf(NoBackup, "store %s in %s does not fit the definition: %s; perdure cluster load loads the file into a cluster whose definition has that durable as it was saved", store.Name, h.in.File.Name, why)
		}
	}
	loads := p.loads[c.Name]
	i := slices.IndexFunc(loads, func(l load) bool { return l.from == h.in })
	if i < 0 {
		i, loads = len(loads), append(loads, load{from: h.in})
	}
	loads[i].stores = append(loads[i].stores, store.Name)
	p.loads[c.Name] = loads
	return nil
}

// misfit returns why the servers would refuse a saved durable, or "".
func misfit(c *realm.Cluster, store *realm.Store, d *statefile.Durable) string {
	if statefile.IsOutlet(d.Name) {
		return "" // a load drops the backlog of a link that the definition lacks
	}
	if d.Name == statefile.RetainedName {
		if store.Retention.Any() || c.LetterStores()[store.Name] {
			return ""
		}
		return "it was saved with retention, or as a store for dead letters"
	}
	i := slices.IndexFunc(store.Durables, func(o realm.Durable) bool { return o.Name == d.Name })
	if i < 0 {
		if d.Dynamic {
			return ""
		}
		return fmt.Sprintf("the definition has no durable %s", d.Name)
	}
	if o := &store.Durables[i]; o.Kind.String() != d.Kind.String() || !message.SameStored(o.Matcher, d.Matcher) && o.Kind.Current() {
		return fmt.Sprintf("durable %s is %v with matcher %q, the saved one is %v with matcher %q", d.Name, o.Kind, o.Matcher, d.Kind, d.Matcher)
	}
	return ""
}

// whole reports whether the load takes all stores of its file.
func (l load) whole() bool { return len(l.stores) == len(l.from.manifest.Stores) }

// id returns the idempotency key of the load. It is the same in every attempt, and never 0.
func (l load) id() uint64 {
	if l.whole() {
		return l.from.loadID()
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %q", l.from.SHA256, l.stores))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

// open returns a state file with the stores of the load.
func (l load) open(ctx context.Context, dir Folder) (io.ReadCloser, error) {
	if l.whole() {
		return dir.Open(ctx, l.from.File.Name)
	}
	ctx, cancel := context.WithCancel(ctx)
	in, out := io.Pipe()
	p := &picked{PipeReader: in, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		var files []io.Closer // Pick reads the file twice
		_, _, err := statefile.Pick(func() (io.Reader, error) {
			f, err := dir.Open(ctx, l.from.File.Name)
			if err == nil {
				files = append(files, f)
			}
			return f, err
		}, out, l.stores...)
		for _, f := range files {
			_ = f.Close() // it was only read
		}
		_ = out.CloseWithError(err) // always nil
	}()
	return p, nil
}

// picked is a file with some stores of another. A goroutine produces it while it is read.
type picked struct {
	*io.PipeReader
	cancel context.CancelFunc
	done   chan struct{}
}

// Close implements [io.Closer]. It waits until the goroutine has ended.
func (p *picked) Close() error {
	err := p.PipeReader.Close()
	p.cancel()
	<-p.done
	return err
}
