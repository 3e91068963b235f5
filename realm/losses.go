package realm

import (
	"cmp"
	"strings"
)

// Deletion is a cluster, store, durable or pair of a link that a new definition omits, or to which it gives
// rules that keep less. Its messages would be deleted.
type Deletion struct {
	Path    string // as in a [Change]
	Cluster string // or the part of it that has the store
	Store   string // empty: the whole cluster
	Durable string // empty: the whole store. RetentionDurable: what only the store's retention keeps
	To      string // instead of Durable: the destination of the link whose backlog the store loses
	// Template means that Durable is the name of a template. The durables that subscribers made from
	// it lose messages.
	Template bool
	Keeps    int64 // pending messages that each of these durables has afterwards in any case, if it has so many
	Leaving  bool  // they also lose the expired or discarded messages that wait to become dead letters
	Rejected bool  // the same for rejected messages
	Failed   bool  // the same for all failed messages
	Adopted  bool  // a subscriber made the durable, and it gets the rules of the definition

	keepsRefusing int64 // Keeps for a durable that follows the discard of its template
	keepsFailed   bool  // the store has a built-in store for dead letters afterwards
}

// Deletions returns the elements that would lose messages if next replaced old: one for each
// [Change] that Destroys. A cluster that is deleted with several parts has one for each part, and a
// link one for each pair.
func Deletions(old, next *Realm) (list []Deletion) {
	if old == nil {
		return nil
	}
	before := indexStores(old)
	was, is := old.joined(), next.joined()
	leaving, history := leaversOf(was, is), historiesOf(was, is)
	pairs(was.Clusters, is.Clusters, func(o, n *Cluster) {
		if o == nil {
			o = &Cluster{Name: n.Name} // a store may move there
		}
		path := clusterPath(o.Name)
		if n == nil {
			for _, part := range old.Parts(o.Name) {
				if len(part.Stores) > 0 {
					list = append(list, Deletion{Path: path, Cluster: part.Name})
				}
			}
			n = &Cluster{}
		}
		leaving.pairs(o, n, func(_ *Cluster, os, ns *Store, losesLetters bool) {
			if os == nil {
				return
			}
			path := path + "." + byName("stores", os.Name)
			home := before[os.Name].home
			keepsFailed := ns == nil || n.BuiltinLettersOf(ns) != "" // the failed messages of a deleted store count with the store
			if ns == nil {
				list = append(list, Deletion{Path: path, Cluster: home.Name, Store: os.Name})
				ns = &Store{}
			} else if os.Retention.cuts(ns.Retention) || history.tighter(os, ns) || losesLetters {
				list = append(list, Deletion{Path: path, Cluster: home.Name, Store: os.Name, Durable: RetentionDurable})
			}
			in := Deletion{Path: path, Cluster: home.Name, Store: os.Name, keepsFailed: keepsFailed}
			list = append(list, durableDeletions(in, os, ns)...)
		})
	})
	return append(list, linkDeletions(old, next, before)...)
}

// durableDeletions returns what the durables of a store lose. in has the names of the store.
func durableDeletions(in Deletion, old, new *Store) (list []Deletion) {
	in.Path += "."
	pairs(old.Durables, new.Durables, func(o, n *Durable) {
		if d := in; o != nil && (n == nil || d.cuts(&o.Rules, &n.Rules, Template{})) {
			d.Path, d.Durable = d.Path+byName("durables", o.Name), o.Name
			list = append(list, d)
		}
	})
	pairs(old.Templates, new.Templates, func(o, n *Template) {
		if d := in; o != nil && d.cuts(&o.Rules, &cmp.Or(n, &Template{}).Rules, *o) { // without it, its durables have only their own rules
			d.Path, d.Durable, d.Template = d.Path+byName("templates", o.Name), o.Name, true
			list = append(list, d)
		}
	})
	return list
}

// Adoptions completes the result of [Adopting]. An adopted durable gets the rules that next lists, in place of those
// of its template and its own. Adoptions adds these differences to the changes, and returns what they delete.
func Adoptions(changes []Change, next *Realm, made []Made) (_ []Change, losses []Deletion) {
	if len(made) == 0 {
		return changes, nil
	}
	changes = Adopting(changes, made)
	stores, created := indexStores(next), map[string]*Change{}
	for i := range changes {
		if changes[i].Action == Create {
			created[changes[i].Path] = &changes[i]
		}
	}
	for _, m := range made {
		s := stores[m.Store]
		if s == nil || s.durables[m.Name] == nil {
			continue
		}
		loss := Deletion{Path: madePath(s.home.Defined(), m), Cluster: m.Cluster, Store: m.Store, Durable: m.Name, Adopted: true}
		change := created[loss.Path]
		if change == nil {
			continue
		}
		was, _ := ParseRules(m.Rules) // if they are not known, every limit counts as a new one
		is := s.durables[m.Name].Complete()
		is.DiscardFailed = is.DiscardFailed && is.MaxDeliveries > 0 // a cluster knows it only so
		var d differ
		if ruleKeys.compare(&d, &was, &is); len(d.details) > 0 {
			change.Detail += oneLine("; " + strings.Join(d.details, ", "))
		}
		if change.Destroys = loss.cuts(&was, &is, Template{}); change.Destroys {
			losses = append(losses, loss)
		}
	}
	return changes, losses
}
